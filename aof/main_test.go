package aof_test

import (
	"runtime/debug"
	"testing"

	"ayder/test/testkit"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // as in the server: at 100, the tests' small heap is collected all the time
	testkit.RunAtOnce(8)
	m.Run()
}
