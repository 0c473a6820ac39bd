package invariant

import (
	"bytes"
	"testing"
)

func TestSpoil(t *testing.T) {
	b := bytes.Repeat([]byte("ab"), 100_000)
	Spoil(b[:3])
	if left := bytes.Count(b, []byte("a")); (Enabled && left != 0) || (!Enabled && left != 100_000) {
		t.Errorf("%d of 100000 letters are left", left)
	}
	Spoil(nil)
}
