package auth

import (
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestAListTakesTheTimeOfAnExpiry(t *testing.T) {
	tokens, err := Parse("a@read;expires=2030-01-31T12:00:00Z:b@read;expires=2030-01-31T13:00+01:00;name=b:c")
	testkit.Must(t, err)
	a, b := tokens.Find([]byte("a")), tokens.Find([]byte("b"))
	if tokens.size() != 3 || a.ExpiresMs() == 0 || a.ExpiresMs() != b.ExpiresMs() {
		t.Errorf("%v, until %d and %d", tokens, a.ExpiresMs(), b.ExpiresMs())
	}
}

func TestACommentMayFollowOnlyGrants(t *testing.T) {
	if got := mustLines(t, "a#b@read  # ann@admin").Find([]byte("a#b")).Name(); got != "#1@read" {
		t.Error(got)
	}
	if _, err := parseLines(nil, strings.NewReader("a #@read")); err == nil {
		t.Error("a comment has hidden the grants")
	}
}

func TestATokenThatIsSentWithWhatSurroundsIt(t *testing.T) {
	h, issuer := withRules(t, "a@read")
	if _, err := h.Load().Check([]byte("Bearer a@read")); err != errWholeLine {
		t.Error(err)
	}
	if token := issuer.Sign("s", nil); string(h.Load().JWTIn([]byte(`Bearer "`+token+`"`))) != token {
		t.Error("a JWT in quotes is not found")
	}
}
