package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/internal/binarypage"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

func TestProduceAndConsumeObeyPlainText(t *testing.T) {
	t.Parallel()
	s := proc.Run(t, proc.Options{})
	// More than a producer holds, so some batches leave after the server has offered the binary form.
	lines := strings.Repeat(strings.Repeat("x", 999)+"\n", 10_000)
	file := filepath.Join(t.TempDir(), "lines")
	testkit.Must(t, os.WriteFile(file, []byte(lines), 0o600))
	for _, setting := range []string{"0", "1"} {
		var batches, pages atomic.Int64
		gateway := reverseproxy.Start(t, s.Addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.URL.Query().Has("format") || r.Header.Get("Content-Encoding") != "" {
				batches.Add(1)
			}
			if strings.Contains(r.Header.Get("Accept"), binarypage.Type) || r.Header.Get("Ayder-Compress") != "" {
				pages.Add(1)
			}
			server.ServeHTTP(w, r)
		})
		env := []string{"AYDER_SERVER=" + gateway, "AYDER_PLAIN_TEXT=" + setting}
		topic := "t" + setting
		if out, code := ayder(t, env, "produce", topic, file, "--partition=0"); code != 0 {
			t.Fatalf("exit status %d: %s", code, out)
		}
		if out, code := ayder(t, env, "consume", topic); code != 0 || !strings.Contains(out, lines) {
			t.Fatalf("exit status %d, and %d bytes: %.200s", code, len(out), out)
		}
		if plain := setting == "1"; (batches.Load() == 0) != plain || (pages.Load() == 0) != plain {
			t.Errorf("with %s: %d binary batches and %d binary pages", setting, batches.Load(), pages.Load())
		}
	}
}
