package netpoll

import (
	"context"
	"runtime"
)

// handshakeTurns holds a token for each handshake that computes. Go's scheduler knows no priorities, so a loop that
// comes back from the kernel would wait behind every handshake of a burst, for a millisecond each.
type handshakeTurns chan struct{}

// newHandshakeTurns gives them half of the processors that the loops leave.
func newHandshakeTurns(loops int) handshakeTurns {
	return make(handshakeTurns, max((runtime.GOMAXPROCS(0)-loops-1)/2, 1))
}

// turn is one handshake's use of them. It has none while it waits for its peer. The zero value never waits.
type turn struct {
	of    handshakeTurns
	ctx   context.Context // of the handshake
	taken bool
}

func (t *turn) take() error {
	if t.of == nil {
		return nil
	}
	select {
	case t.of <- struct{}{}:
		t.taken = true
		return nil
	case <-t.ctx.Done():
		return t.ctx.Err()
	}
}

func (t *turn) give() {
	if t.taken {
		<-t.of
		t.taken = false
	}
}

// end lets the handshake go on without turns, once its hello is answered. The rest is cheap. If it queued again behind
// the hellos of a long burst, its time would run out, and so would that of all others.
func (t *turn) end() {
	t.give()
	*t = turn{}
}
