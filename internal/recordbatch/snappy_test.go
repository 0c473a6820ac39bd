package recordbatch_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/s2"

	"ayder/internal/snappy"
)

// These tests compare the Go library's Snappy with the server's. In the library's package, they would make every user's
// go mod tidy download the server's dependency.

func events(count int) (b []byte) {
	r := rand.New(rand.NewPCG(1, 2))
	for range count {
		b = fmt.Appendf(b, `{"event_id":"%016x","type":"product_viewed","url":"https://shop.example.com/item-%d"}`,
			r.Uint64(), r.IntN(1e5))
	}
	return b
}

func FuzzSnappyAgreesBothWays(f *testing.F) {
	noise := make([]byte, 70_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, text := range [][]byte{events(2000), make([]byte, 70_000), bytes.Repeat(noise, 2)} {
		for _, size := range []int{0, 1, 9, 60, 61, 74, 256, 257, len(text)} {
			f.Add(text[:size])
		}
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		ours := snappy.Encode(nil, text)
		if got, err := s2.Decode(nil, ours); err != nil || !bytes.Equal(got, text) {
			t.Fatal("the other reads something else:", err)
		}
		for _, block := range [][]byte{ours, s2.EncodeSnappy(nil, text), s2.EncodeSnappyBetter(nil, text)} {
			if got, err := snappy.Decode(nil, block, len(text)); err != nil || !bytes.Equal(got, text) {
				t.Fatal("decoded as something else:", err)
			}
			if _, err := snappy.Decode(nil, block, len(text)/2); err == nil && len(text) > 0 {
				t.Fatal("decoded beyond the limit")
			}
		}
	})
}

func FuzzSnappyDecode(f *testing.F) {
	block := snappy.Encode(nil, events(3))
	for n := range block {
		f.Add(block[:n])
		f.Add(bytes.Join([][]byte{block[:n], block[n+1:]}, []byte{0xfe}))
	}
	f.Fuzz(func(t *testing.T, block []byte) {
		if got, err := snappy.Decode(nil, block, 1<<20); err == nil {
			if want, err := s2.Decode(nil, block); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%q, want %q: %v", got, want, err)
			}
		}
	})
}

func TestTheLibraryCompressesAsWellAsTheServer(t *testing.T) {
	text := events(2000)
	if ours, theirs := len(snappy.Encode(nil, text)), len(s2.EncodeSnappy(nil, text)); ours > theirs*21/20 {
		t.Errorf("%d bytes, against %d", ours, theirs)
	}
}
