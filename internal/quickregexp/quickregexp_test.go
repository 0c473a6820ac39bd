package quickregexp

import (
	"math/rand/v2"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
)

func searcherOf(t testing.TB, source string) *Searcher {
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		t.Fatal(err)
	}
	groups := tree.MaxCap()
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		t.Fatal(err)
	}
	return New(program, groups)
}

// checkSame reports whether the search has not given up.
func checkSame(t *testing.T, s *Searcher, re *regexp.Regexp, text string) bool {
	got, _, ok := s.Find([]byte(text), 0)
	if want := re.FindStringSubmatchIndex(text); ok && !slices.Equal(got, want) {
		t.Fatalf("%q in %q: %v, want %v", re, text, got, want)
	}
	return ok
}

func randomPattern(r *rand.Rand, depth int) string {
	oneOf := func(words string) string { return strings.Split(words, " ")[r.IntN(1+strings.Count(words, " "))] }
	inner := func() string { return randomPattern(r, depth-1) }
	switch {
	case depth == 0:
		return oneOf(`a b k é . \d \w \s [^a] [a-é] \x{FFFD} ^ $ \b \B (?m:^) (?m:$) (?s:.) (?i:K) (?i:É) `)
	case r.IntN(2) == 0:
		return inner() + oneOf("   |") + inner()
	default:
		return oneOf("( (?:") + inner() + ")" + oneOf(" * + ? *? +? ?? {2} {0} {1,3}")
	}
}

func TestItFindsWhatPackageRegexpFinds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"a", "a", "a", "b", "k", "\u212a", "é", "É", "7", " ", "\n", "\xff", "\xc3"}
	searches, answered := 0, 0
	for range 4000 {
		source := randomPattern(r, r.IntN(5))
		s, re := searcherOf(t, source), regexp.MustCompile(source)
		for range 10 {
			text := ""
			for range r.IntN(10) {
				text += pieces[r.IntN(len(pieces))]
			}
			searches++
			if checkSame(t, s, re, text) {
				answered++
			}
		}
	}
	if answered < searches*3/4 {
		t.Errorf("only %d of %d searches were answered", answered, searches)
	}
}

func TestALaterStartSeesTheTextBeforeIt(t *testing.T) {
	for source, want := range map[string][]int{`\ba`: {3, 4}, `^a`: nil, `a`: {1, 2}, `(?m)^a`: {5, 6}} {
		if got, _, ok := searcherOf(t, source).Find([]byte("aa a\na"), 1); !ok || !slices.Equal(got, want) {
			t.Errorf("%s: %v %v, want %v", source, got, ok, want)
		}
	}
}

func TestItGivesUpWhereBacktrackingIsSlowOrDeep(t *testing.T) {
	for _, source := range []string{`(a+)+b`, `a*b`, `(?:a|aa)*$x`, `(a)*`} {
		if _, _, ok := searcherOf(t, source).Find([]byte(strings.Repeat("a", 5000)), 0); ok {
			t.Errorf("%s was answered", source)
		}
	}
}

func TestASearchAllocatesNothing(t *testing.T) {
	s, text := searcherOf(t, `(\w+)@(.*)\.`), []byte("write to anné, ann@example.org")
	if n := testing.AllocsPerRun(10, func() { s.Find(text, 0) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzFind(f *testing.F) {
	f.Add(`(\w+)@(.*?)\b|^(?i:é)*$`, "to anné, ann@example.org")
	f.Fuzz(func(t *testing.T, source, text string) {
		if re, err := regexp.Compile(source); err == nil && len(source) < 100 {
			checkSame(t, searcherOf(t, source), re, text)
		}
	})
}
