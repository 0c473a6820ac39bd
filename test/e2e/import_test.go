package e2e

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// A compressed file with keys grows before each run. Each is killed under way, and every other time its server first.
func TestImportIsExactlyOnceAcrossKills(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const keys, linesPerRun = 13, 5000
	s, runs := proc.Run(t, proc.Options{}), testkit.BriefOrLong(6, 100)
	name, file := filepath.Join(t.TempDir(), "lines.gz"), new(bytes.Buffer)
	args := []string{"produce", "t", name, "--key-separator", ":", "--resume", "r", "--json-answer"}
	for run := range runs {
		w := gzip.NewWriter(file)
		for i := run * linesPerRun; i < (run+1)*linesPerRun; i++ {
			fmt.Fprintf(w, "%d:%d\n", i%keys, i)
		}
		if err := errors.Join(w.Close(), os.WriteFile(name, file.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
		argv := append([]string{proc.Binary(t)}, args...)
		client, err := proc.Spawn(proc.Command{Argv: append(argv, "--batch", "500", "--server", s.Addr)})
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "appends", func() bool {
			return strings.Count(client.Log(), "\n") > run%20 || !client.Alive()
		})
		if run%2 == 1 {
			err = s.Kill()
			s = s.Again(t)
		}
		if err = errors.Join(err, client.Kill()); err != nil {
			t.Fatal(err)
		}
	}
	clitest.Await(t, s.Addr, args, 0) // the last request of a killed run may still get in its way
	var seen [keys]int
	stored := strings.Fields(clitest.Must(t, s.Addr, "", "consume", "t"))
	for _, line := range stored {
		i, _ := strconv.Atoi(line)
		if seen[i%keys] != i/keys {
			t.Fatalf("%s follows %d messages of its key", line, seen[i%keys])
		}
		seen[i%keys]++
	}
	if len(stored) != runs*linesPerRun {
		t.Errorf("%d messages, want %d", len(stored), runs*linesPerRun)
	}
}
