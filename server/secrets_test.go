package server

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"ayder/internal/health"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
)

func TestMistakesInSecretsAreShownUntilTheyAreMended(t *testing.T) {
	ca := certstest.New(t)
	tokens := t.TempDir() + "/tokens"
	log := new(testkit.Output)
	ca.Issue("a")
	chain, err := os.ReadFile(ca.CertFile("a"))
	testkit.Must(t, err)
	write := func(path, text string) { testkit.Must(t, os.WriteFile(path, []byte(text), 0o600)) }
	write(tokens, "alice\nZq8v2LmP4xT7@read\n")
	write(ca.CertFile("a"), "\uFEFF"+string(chain)+string(chain[:100]))
	o := storeOptions(t, "--listen=127.0.0.1:0", "--bearer-tokens-file="+tokens,
		"--tls-listen=127.0.0.1:0", "--tls-cert="+ca.CertFile("a"), "--tls-key="+ca.KeyFile("a"))
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	s, err := Open(*o)
	testkit.Must(t, err)
	defer func() {
		s.Abort()
		testkit.Must(t, s.Serve())
	}()
	expect := func(want int) {
		t.Helper()
		var operator, tenant health.List
		s.problems(&operator, true, true)
		s.problems(&tenant, false, false)
		said := fmt.Sprint(log, operator)
		if operator.Counts[health.Tokens] != want || tenant.Counts[health.Tokens] != 0 ||
			strings.Count(log.String(), "a plain word") != want || strings.Count(said, "is cut off") != want ||
			strings.Contains(said, "alice") || strings.Contains(said, "Zq8v") {
			t.Errorf("want each warning %d times: %s", want, said)
		}
		log.Reset()
	}
	expect(1)
	s.Reload()
	expect(1)
	write(tokens, "alice@read+write+admin\nZq8v2LmP4xT7@read\n")
	write(ca.CertFile("a"), string(chain))
	s.Reload()
	expect(0)
}
