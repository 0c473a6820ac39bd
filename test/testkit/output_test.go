package testkit

import (
	"strings"
	"testing"
)

func TestOutputKeepsTheNewestPart(t *testing.T) {
	var o Output
	line := strings.Repeat("x", 999) + "\n"
	for range outputBytesMax/len(line) + 10 {
		if n, err := o.Write([]byte(line)); n != len(line) || err != nil {
			t.Fatal(n, err)
		}
	}
	if _, err := o.Write([]byte("the end")); err != nil {
		t.Fatal(err)
	}
	if s := o.String(); len(s) != outputBytesMax || !strings.HasSuffix(s, "the end") {
		t.Errorf("%d bytes kept, ending in %q", len(s), s[max(0, len(s)-20):])
	}
}
