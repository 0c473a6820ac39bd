package engine

import (
	"bytes"
	"testing"
)

func TestALargeEncodingNeverGrowsByAppend(t *testing.T) {
	const size = 16 * copyBytes
	pauses := 0
	w := &longWork{pause: func(int64) { pauses++ }}
	item := bytes.Repeat([]byte("0123456789"), 100)
	dst := w.expect(nil, size/8)
	for len(dst) < size {
		if len(dst) > copyBytes && cap(dst)-len(dst) < len(item) {
			t.Fatalf("%d bytes would be copied at once", len(dst))
		}
		dst = w.appended(append(dst, item...))
	}
	if !bytes.Equal(dst, bytes.Repeat(item, len(dst)/len(item))) || pauses < size/copyBytes {
		t.Errorf("%d bytes, after %d pauses", len(dst), pauses)
	}
	if kept := w.expect(dst[:0], 3*size/2); &kept[:1][0] != &dst[0] {
		t.Error("a buffer that held the last checkpoint is not used again")
	}
}
