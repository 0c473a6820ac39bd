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

func TestAnExcerptShowsWhatMatters(t *testing.T) {
	noise := strings.Repeat("noise\n", 1000)
	for log, want := range map[string]string{
		noise + "last words\n":                        "last words",
		noise + "last words\nSIGQUIT: quit\n" + noise: "last words",
		noise + "panic: the cause\n" + noise:          "panic: the cause",
		"long" + strings.Repeat("x", 1<<20):           "long",
	} {
		if got := Excerpt(log); !strings.Contains(got, want) || len(got) > 1000 {
			t.Errorf("want a little, with %q: %.2000s", want, got)
		}
	}
}
