package coding

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// A block that relied on the match offsets with which a frame begins would be decoded wrongly after another part. So
// the parts have short periods, which are those offsets.
func TestAZstdStreamIsOneFrame(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	decoder, _ := zstd.NewReader(nil)
	defer decoder.Close()
	s := Stream{Codec: Zstd}
	var text, body []byte
	for i := range 400 {
		var part []byte
		for size := random.IntN(1 << (i % 19)); len(part) < size; {
			unit := fmt.Sprintf("%016x", random.Uint64())[:1+random.IntN(9)]
			part = append(part, bytes.Repeat([]byte(unit), 1+random.IntN(1<<(i%13)))...)
		}
		before := len(body)
		text, body = append(text, part...), s.Append(body, part, false)
		if len(body) == before {
			t.Fatal("an empty chunk would end the response")
		}
		if i < 40 {
			if _, err := decoder.DecodeAll(body, nil); err == nil {
				t.Fatalf("%d parts pass for the whole", i+1)
			}
		}
	}
	body = s.Append(body, nil, true)
	if got, err := decoder.DecodeAll(body, nil); err != nil || !bytes.Equal(got, text) {
		t.Errorf("%d of %d bytes: %v", len(got), len(text), err)
	}
	if n := bytes.Count(body, []byte(zstdHead[:4])); n != 1 {
		t.Errorf("%d frames", n)
	}
}
