package clients

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Go's library has the same test in test/integration.
func TestProgramsOutlastTheirToken(t *testing.T) {
	begin(t)
	for _, argv := range [][2]string{{python, "rotating.py"}, {"node", "rotating.mjs"}} {
		t.Run(argv[1], func(t *testing.T) {
			t.Parallel()
			tokens, token := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "token")
			write := func(path, text string) { testkit.Must(t, os.WriteFile(path, []byte(text), 0o600)) }
			write(tokens, "dev\nfirst\n")
			write(token, "first\n")
			s := servertest.Start(t, servertest.Options{Args: []string{"--bearer-tokens-file", tokens}})
			s.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"t","partitions":1}`)
			p := start(t, []string{"AYDER_SERVER=http://" + s.Addr}, argv[0], argv[1], token)
			p.await("watch synced", 1)

			const each = 40
			var sent []string
			for round := range 3 {
				p.say(strconv.Itoa(each))
				for range each {
					sent = append(sent, strconv.Itoa(len(sent)))
				}
				if round == 1 {
					write(tokens, "dev\nfirst\nsecond\n")
					s.Reload()
					write(token, "second\n")
					p.await("member", each+1)
					write(tokens, "dev\nsecond\n")
					s.Reload()
				}
				for _, reader := range []string{"member", "follow", "job"} {
					if got := p.await(reader, len(sent)); !slices.Equal(got, sent) {
						t.Fatalf("the %s has got %v", reader, got)
					}
				}
				p.await("watch put", round+1)
			}
			if got := strings.Join(p.lines("watch"), " "); got != "reset synced put put put" {
				t.Errorf("the watch has got %s", got)
			}
			if !strings.Contains(s.Log(), "unauthorized") || strings.Contains(p.log.String(), "again") {
				t.Errorf("no token was refused, or work is repeated:\n%s", s.Log())
			}
		})
	}
}
