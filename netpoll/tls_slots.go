package netpoll

import (
	"context"
	"runtime"
)

// handshakeSlots holds a token for each handshake that computes. Go's scheduler knows no priorities, so a loop that
// comes back from the kernel would wait behind every handshake of a burst, for a millisecond each.
type handshakeSlots chan struct{}

// newHandshakeSlots gives them half of the processors that the loops leave.
func newHandshakeSlots(loops int) handshakeSlots {
	return make(handshakeSlots, max((runtime.GOMAXPROCS(0)-loops-1)/2, 1))
}

// handshakeSlot is one handshake's use of them. It has none while it waits for its peer. The zero value never waits.
type handshakeSlot struct {
	of    handshakeSlots
	ctx   context.Context // of the handshake
	taken bool
}

func (s *handshakeSlot) acquire() error {
	if s.of == nil {
		return nil
	}
	select {
	case s.of <- struct{}{}:
		s.taken = true
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s *handshakeSlot) release() {
	if s.taken {
		<-s.of
		s.taken = false
	}
}

// end lets the handshake go on without a slot, once its hello is answered. The rest is cheap. If it queued again behind
// the hellos of a long burst, its time would run out, and so would that of all others.
func (s *handshakeSlot) end() {
	s.release()
	*s = handshakeSlot{}
}
