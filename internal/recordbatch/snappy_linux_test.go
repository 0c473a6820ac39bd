package recordbatch

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/s2"

	"ayder/test/testkit"
)

const guardedBytes = 256 << 10

// mixedText compresses to every kind of element: from 64 KiB on also to copies with four bytes of distance.
func mixedText(size int) (b []byte) {
	r := rand.New(rand.NewPCG(1, 2))
	for len(b) < size {
		b = fmt.Appendf(b, `{"id":%d,"user":"user-%d","pad":"%0*d"`, len(b), r.IntN(5000), r.IntN(90), 1)
		for range r.IntN(7) {
			b = fmt.Appendf(b, "%x", r.Uint64())
		}
	}
	return b[:size]
}

// FuzzDecodeFast has the block and its output at either end of memory that lies between guard pages.
func FuzzDecodeFast(f *testing.F) {
	for _, size := range []int{0, 63, 64, 65, 130, 1000, 200_000} {
		f.Add(s2.EncodeSnappy(nil, mixedText(size)))
		//lint:ignore SA1019 only this writes the extensions of S2
		f.Add(s2.Encode(nil, mixedText(size)))
	}
	block := s2.EncodeSnappy(nil, mixedText(700))
	for i := range block {
		f.Add(block[:i])
		for _, c := range []byte{0, 1, 0xec, 0xfe, 0xff} {
			f.Add(bytes.Join([][]byte{block[:i], block[i+1:]}, []byte{c}))
		}
	}
	in, out := testkit.GuardedMemory(f, guardedBytes), testkit.GuardedMemory(f, guardedBytes)
	hasFast := decodeFast(nil, []byte{0})
	f.Fuzz(func(t *testing.T, block []byte) {
		size, err := s2.DecodedLen(block)
		if err != nil || size > guardedBytes || len(block) > guardedBytes {
			return
		}
		want, err := s2.Decode(nil, block)
		for _, at := range [][2]int{{0, 0}, {len(in) - len(block), len(out) - size}} {
			src, dst := in[at[0]:][:len(block)], out[at[1]:][:size]
			copy(src, block)
			clear(dst)
			ok := decodeFast(dst, src)
			if ok && (err != nil || !bytes.Equal(dst, want)) {
				t.Fatalf("decoded as something else: %v", err)
			}
			if !ok && hasFast && err == nil && bytes.Equal(block, s2.EncodeSnappy(nil, want)) {
				t.Fatal("left to the library")
			}
		}
	})
}
