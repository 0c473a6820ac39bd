package testkit

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

const (
	outputBytesMax = 1 << 20 // of what a server said last, kept for a failing test
	excerptLines   = 12      // three nodes fill a screen
	bugLines       = 60      // enough for the stacks of a race
	lineBytesMax   = 400
)

// Output keeps the end of what a server says. Any goroutine may use it.
type Output struct {
	mu   sync.Mutex
	kept []byte
	bug  bool // one of bugs was said, maybe long ago
}

// bugs begin the race detector's report, after which a program goes on, and the last words of one that has crashed.
var bugs = []string{"WARNING: DATA RACE\n", "panic: ", "fatal error: "}

// Write keeps p.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, p...)
	// With the end of what came before: a word may come in two pieces.
	news := o.kept[max(0, len(o.kept)-len(p)-len(bugs[0])):]
	o.bug = o.bug || slices.ContainsFunc(bugs, func(bug string) bool { return bytes.Contains(news, []byte(bug)) })
	if over := len(o.kept) - outputBytesMax; over > 0 {
		o.kept = append(o.kept[:0], o.kept[over:]...)
	}
	if os.Getenv("AYDER_SERVER_LOG") != "" {
		return os.Stderr.Write(p)
	}
	return len(p), nil
}

// HasBug reports whether the server has shown a race or has crashed.
func (o *Output) HasBug() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bug
}

// String returns what is kept.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.kept)
}

// Reset forgets what was said.
func (o *Output) Reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = nil
}

// Excerpt is the part of a server's log that a failure shows: the beginning of a bug's report, or else the last lines
// before any dump of its goroutines.
func Excerpt(log string) string {
	log, _, _ = strings.Cut(log, "SIGQUIT: quit\n")
	lines := slices.Collect(strings.Lines(log))
	bug := slices.IndexFunc(lines, func(line string) bool {
		return slices.ContainsFunc(bugs, func(bug string) bool { return strings.Contains(line, bug) })
	})
	if bug >= 0 {
		lines = lines[bug:min(bug+bugLines, len(lines))]
	} else {
		lines = lines[max(0, len(lines)-excerptLines):]
	}
	for i, line := range lines {
		if len(line) > lineBytesMax {
			lines[i] = line[:lineBytesMax] + "…\n"
		}
	}
	return strings.Join(lines, "")
}

// ShowLog logs the Excerpt of a server's log. If there is more, it names a lasting file with all of it.
func ShowLog(tb testing.TB, server, log string) {
	tb.Helper()
	excerpt := Excerpt(log)
	if excerpt == log {
		tb.Logf("%s said:\n%s", server, log)
		return
	}
	path, err := saveLog(log)
	if err != nil {
		tb.Logf("%s said (%v; AYDER_SERVER_LOG=1 shows all):\n%s", server, err, excerpt)
		return
	}
	tb.Logf("%s said (all is in %s):\n%s", server, path, excerpt)
}

func saveLog(log string) (path string, err error) {
	f, err := os.CreateTemp("", "ayder-test-*.log")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(log)
	return f.Name(), errors.Join(err, f.Close())
}
