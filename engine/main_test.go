package engine

import (
	"runtime/debug"
	"testing"

	"ayder/internal/testkit"
)

func TestMain(m *testing.M) {
	// As in the server. The models make much garbage on a small heap: at 100, collecting it takes a third of the time.
	debug.SetGCPercent(400)
	m.Run()
}

// sheerSize marks a test that fills a limit of the product. It runs on one goroutine, so the race run leaves it out.
func sheerSize(t *testing.T) {
	if testkit.Slow(t); testing.Short() {
		t.Skip("a test of sheer size")
	}
}
