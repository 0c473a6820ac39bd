package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/testkit/proc"
)

// The workers of the guide do every job and acknowledge it.
func TestGuideWorkers(t *testing.T) {
	t.Parallel()
	page := string(mustRead(t, filepath.Join(moduleRoot(t), "docs", "guide", "queues.md")))
	for _, w := range []struct{ language, file, command, needs string }{
		{"bash", "worker.sh", "sh", "jq"},
		{"python", "worker.py", "python3", "python3"},
		{"js", "worker.mjs", "node", "node"},
		{"go", "worker.go", "go run", "go"},
	} {
		t.Run(w.language, func(t *testing.T) {
			t.Parallel()
			tool(t, w.needs)
			s, dir := runSmall(t, proc.Options{}), t.TempDir()
			c := s.Connect(t)
			mustProduce(t, c, "jobs", 0, []byte(`one \n "job"`))
			mustProduce(t, c, "jobs", 0, []byte("another"))
			_, code, _ := strings.Cut(page, "```"+w.language+"\n")
			code, _, _ = strings.Cut(code, "```")
			code = strings.ReplaceAll(code, "localhost:1109", s.Addr)
			must(t, os.WriteFile(filepath.Join(dir, w.file), []byte(code), 0o600))
			out, err := shell(t.Context(), dir, w.command+" "+w.file)
			if err != nil || out != `one \n "job"`+"\nanother\n" {
				t.Fatalf("%v: %s", err, out)
			}
			r, err := c.Get("/broker/queues/jobs/mail")
			if err != nil || !strings.Contains(string(r.Body), `"acked":2`) {
				t.Error(&r, err)
			}
		})
	}
}
