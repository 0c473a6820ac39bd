package schema

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // as in the server: at 100, the tests' small heap is collected all the time
	m.Run()
}
