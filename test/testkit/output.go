package testkit

import (
	"bytes"
	"os"
	"slices"
	"sync"
)

// outputBytesMax is how much of what a server said last is kept for a failing test.
const outputBytesMax = 1 << 20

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
