package auth

import (
	"strings"
	"testing"
)

func TestSpaceAndQuotesAroundTokens(t *testing.T) {
	for _, text := range []string{"a\n", ` "a" `, `'a@read'`, `"a"@read`} {
		file, err := parseLines(nil, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		for _, tokens := range []*Tokens{file, mustParse(t, `"b":`+text)} {
			for sent, ok := range map[string]bool{"a": true, `"a"`: true, `"a`: false, `""`: false} {
				if _, err := tokens.Check([]byte("Bearer " + sent)); (err == nil) != ok {
					t.Errorf("%s against %q: %v", sent, text, err)
				}
			}
		}
	}
}

func TestListLikeTokenStaysOne(t *testing.T) {
	tokens := mustParse(t, "a@read;rate=1/s:b,c@read")
	if len(tokens.Warnings()) != 1 || tokens.find([]byte("b")) != nil || tokens.find([]byte("b,c")) == nil {
		t.Errorf("%v of %v", tokens.Warnings(), tokens)
	}
}
