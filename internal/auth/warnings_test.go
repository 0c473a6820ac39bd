package auth

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const strong = "Zq8v2LmP4xT7c1Hw9Rb3"

// warningsOf reads a list, or a file if there is a line break. § stands for a strong secret.
func warningsOf(t *testing.T, text string) []Warning {
	if text = strings.ReplaceAll(text, "§", strong); !strings.Contains(text, "\n") {
		return mustParse(t, text).Warnings()
	}
	return mustParseFile(t, text).Warnings()
}

func TestPlausibleMistakesInTokensGetAWarning(t *testing.T) {
	for want, texts := range map[string][]string{
		"1 a plain word .* as written": {
			"alice:§@read", "Alice:§", "ADMIN:§", "svc_orders-2:§@write", "alice:hunter2!x@read",
			"Tokens\n§\n", "[tokens]\n§@read\n", "---\n§\n", "//readers\n§@read\n",
			"Services\nissuer i https://i.test audience=a\njwt i sub=a read\n",
		},
		"2 a plain word .* as written": {
			"§:read", "§@read:write", "§@read:orders.", "§@read:bob:§2@write",
		},
		"2 an option.* as written":   {"§:read+write", "§@write:rate=100/s", "§@read:expires=2030-01-31"},
		"1 two tokens .* as written": {"§@read" + rand.Text() + "@write\n"},
		"1 a plain word .* ":         {"alice:secret@read", "admin:password"},
		"1 .* placeholder.* can be guessed": {
			"${TOKEN}", "$(TOKEN)@read", "$TOKEN", "{{token}}", "<token>", "false", "None\n",
		},
		"1 .* path.* can be guessed": {"/run/secrets/tokens", "./tokens.txt"},
		"1 .* variable.* ":           {"AYDER_BEARER_TOKENS=§\n"},
		"1 a role .* ":               {"§@read/write", "§@read@write"},
		"1 .* with colons ":          {"§,§2"},
		"1 .* line breaks ":          {"alice:§@read\nbob:§@write\n"},
	} {
		for _, text := range texts {
			got := fmt.Sprint(warningsOf(t, text))
			if !regexp.MustCompile(`^\[\{\d `+want+`\}\]$`).MatchString(got) || strings.Count(got, "{") != 1 ||
				strings.Contains(got, strong) || strings.Contains(got, "alice") {
				t.Errorf("%q: %s, want %s", text, got, want)
			}
		}
	}
}

func TestANameBesideASecretIsNoToken(t *testing.T) {
	file := mustParseFile(t, "alice", strong+"@read", "bob", "guest@view")
	for _, tokens := range []*Tokens{file, mustParse(t, "alice:"+strong+"@read:bob:guest@view")} {
		for secret, want := range map[string]bool{"alice": false, "bob": false, strong: true, "guest": true} {
			if got := tokens.find([]byte(secret)) != nil; got != want {
				t.Errorf("%s is a token: %t", secret, got)
			}
		}
		if tokens.size() != 2 || len(tokens.byTicketID) != 2 {
			t.Errorf("%s, of which %d sign tickets", tokens, len(tokens.byTicketID))
		}
	}
}

func TestTokensThatAreMeantGetNoWarning(t *testing.T) {
	texts := []string{
		"dev", "change-me", "alice@read+write+admin:§@read", "§:§2@read", "§:guest@read", "root\nshop@read\n",
		"§@read/readings.", "§@read/admin.", "dev@100:200:5000,§", "# tokens\n§\n", "correct-horse-battery-staple:§",
		"$(k7!Qz^2v&Lp9*Xw", "${8Rb)x!4Tq~Zm2+c",
	}
	for range 200 {
		b := make([]byte, 16)
		rand.Read(b)
		texts = append(texts, hex.EncodeToString(b)+":"+rand.Text()+":/A"+base64.StdEncoding.EncodeToString(b)+"9x:§")
	}
	for _, text := range texts {
		if got := warningsOf(t, text); got != nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}
