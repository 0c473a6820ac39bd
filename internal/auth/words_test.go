package auth

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func mustParseFile(t *testing.T, lines ...string) *Tokens {
	t.Helper()
	tokens, err := parseLines(nil, strings.NewReader(strings.Join(lines, "\n")))
	testkit.Must(t, err)
	return tokens
}

func TestAGeneratedPasswordIsNoPlainWord(t *testing.T) {
	for _, password := range []string{
		"Xokbeh-rimwu8-fazgyt", "qzjxw-vbnmr-tplkd", "kqzjxwvbnmrt-plmoknijbuhv-qazwsxedcrfv", "xkqjzhvbnmwpd482",
	} {
		if tokens := mustParseFile(t, password, strong+"@read"); tokens.find([]byte(password)) == nil {
			t.Errorf("%s has stopped working: %v", password, tokens.Warnings())
		}
	}
}

func TestAUsualNameBesideASecretIsIgnoredOrReported(t *testing.T) {
	for _, name := range []string{
		"Alice.Smith", "billingService", "OrderService", "SHOP_API", "k8s", "user1001", "orders-service-production",
		"administrators", "[Read-Only]",
	} {
		tokens := mustParse(t, name+":"+strong+"@read")
		if scope := tokens.find([]byte(name)); scope != nil && len(tokens.Warnings()) == 0 {
			t.Errorf("%s may %s, and nothing warns of it", name, scope)
		}
	}
}

func TestAPassphraseIsARealSecret(t *testing.T) {
	for other, stays := range map[string]bool{
		"correct-horse-battery@read": false, "CorrectHorseBatteries": false, "hupvew-kisbo4-Rotqaz": false,
		"limited-typescript@read": true,
	} {
		for _, tokens := range []*Tokens{mustParse(t, "alice:"+other), mustParseFile(t, "alice", other)} {
			if got := tokens.find([]byte("alice")) != nil; got != stays {
				t.Errorf("beside %s, alice is a token: %t", other, got)
			}
		}
	}
}

func TestAWordLikeAPlaceholderBesideASecretIsNoToken(t *testing.T) {
	for _, word := range []string{"<services>", "none", "null", "true"} {
		if scope := mustParseFile(t, word, strong+"@read").find([]byte(word)); scope != nil {
			t.Errorf("%s may %s", word, scope)
		}
	}
}

func TestARepeatedWordDoesNotKeepTokensFromLoading(t *testing.T) {
	for _, word := range []string{"---", "alice"} {
		file := fmt.Sprintf("%s\n%s@read\n%[1]s\n%[2]s2@write\n", word, strong)
		if _, err := parseLines(nil, strings.NewReader(file)); err != nil {
			t.Errorf("a file with %s twice: %v", word, err)
		}
	}
	if _, err := Parse("alice:" + strong + "@read:alice:" + strong + "2@read"); err != nil {
		t.Errorf("a name with its old and its new secret: %v", err)
	}
}

func TestEveryIgnoredWordIsReported(t *testing.T) {
	tokens := mustParseFile(t, "[services]", strong+"@read", "ops")
	if said := fmt.Sprint(tokens.Warnings()); tokens.find([]byte("ops")) == nil && !strings.Contains(said, "3") {
		t.Errorf("line 3 has stopped working, and is not named: %s", said)
	}
}

func TestAnIgnoredHeadingIsNotSaidToBeAToken(t *testing.T) {
	said := fmt.Sprint(mustParseFile(t, "Services:", strong+"@read").Warnings())
	if strings.Contains(said, "counts as one token") {
		t.Error(said)
	}
}

func TestALongNameBesideAPassphraseIsReported(t *testing.T) {
	const passphrase = "correct-horse-battery@read"
	for _, name := range []string{"billing-frontend", "orders-service-production", "[production-services]"} {
		for _, tokens := range []*Tokens{mustParse(t, name+":"+passphrase), mustParseFile(t, name, passphrase)} {
			if scope := tokens.find([]byte(name)); scope != nil && len(tokens.Warnings()) == 0 {
				t.Errorf("%s may %s, and nothing warns of it", name, scope)
			}
		}
	}
}

func TestADividerIsNoPassphrase(t *testing.T) {
	for _, divider := range []string{strings.Repeat("-", 40), strings.Repeat("=", 20)} {
		if tokens := mustParseFile(t, divider, "dev", "reader@read"); tokens.find([]byte("dev")) == nil {
			t.Errorf("beside %s, dev has stopped working: %v", divider, tokens.Warnings())
		}
	}
}

func TestADividerBesideASecretIsNoToken(t *testing.T) {
	for _, mark := range []string{"-", "=", "_", "*", "=-"} {
		line := strings.Repeat(mark, 40)
		if scope := mustParseFile(t, line, strong+"@read", line).find([]byte(line)); scope != nil {
			t.Errorf("%s may %s", line, scope)
		}
	}
}

func TestALongSecretOfPunctuationWithGrantsIsARealSecret(t *testing.T) {
	tokens := mustParse(t, "alice:*~.+/-=_+*~./=-_~+*.=/_-@read")
	if scope := tokens.find([]byte("alice")); scope != nil {
		t.Errorf("alice may %s", scope)
	}
}
