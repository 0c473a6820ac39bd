package engine

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	// As in the server. The models make much garbage on a small heap: at 100, collecting it takes a third of the time.
	debug.SetGCPercent(400)
	m.Run()
}

// notInShortRun keeps a costly test that uses one goroutine out of the race run.
func notInShortRun(t *testing.T) {
	if testing.Short() {
		t.Skip("costly, and on one goroutine")
	}
}
