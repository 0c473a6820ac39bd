package query

import (
	"slices"
	"testing"

	"ayder/test/testkit"
)

func TestALiteralChangesNoMatch(t *testing.T) {
	rng := testkit.Random(t)
	join := func(most int, parts ...string) (text string) {
		for range rng.IntN(most) {
			text += parts[rng.IntN(len(parts))]
		}
		return text
	}
	skipped := 0
	for range 1000 {
		source := join(6, "ab", "(ab)", "é", "&", "(&|^)", `\b`, `\B`, "^", "(?m:^)", "$", ".", "[^&]*", "a+", "b?", "a{2}",
			"(?i:ab)", "(?i:k)", `\x{FFFD}`, `\x{D800}`, "|", "(?:..|😀)")
		p, err := compilePattern("", source)
		testkit.Must(t, err)
		for range 30 {
			text := []byte(join(20, "a", "b", "ab", "AB", "é", "😀", "&", " ", "\n", "\u212a", "\xff", "\x80", "\xf0\x9f"))
			got, want := p.FindSubmatchIndex(text), p.Regexp.FindSubmatchIndex(text)
			if !slices.Equal(got, want) || p.Match(text) != (want != nil) {
				t.Fatalf("%q in %q: %v instead of %v", source, text, got, want)
			}
			if want != nil && p.literal.searchFrom(text) > 0 {
				skipped++
			}
		}
	}
	if skipped == 0 {
		t.Error("every search has begun at the start")
	}
}
