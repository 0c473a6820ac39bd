package server

import (
	"sync/atomic"
	"testing"
	"time"

	"ayder/internal/testkit"
)

func TestNobodyWaitsForLoopsThatNeverBegan(t *testing.T) {
	s, err := Open(*storeOptions(t, "--listen=127.0.0.1:0"))
	testkit.Must(t, err)
	s.Abort()
	testkit.Must(t, s.Serve())
	var returned atomic.Bool
	go func() { s.Advance(time.Second); returned.Store(true) }()
	testkit.Eventually(t, "Advance returns", returned.Load)
}
