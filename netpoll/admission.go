package netpoll

import (
	"slices"
	"sync"
	"sync/atomic"
)

// admission counts the connections within Options.ConnsMax, and keeps the reserve: the places for connections that
// arrive beyond it, so that the handler can see what they ask for.
//
// Nobody can hold the reserve. Once half of it is taken, each arrival evicts another connection: one that has had its
// answer, or else the oldest that is owed none. The other half covers the time that evicted connections take to close.
type admission struct {
	within    atomic.Int64 // connections that count towards ConnsMax
	refused   atomic.Int64
	reachedAt atomic.Int64 // when a connection last arrived beyond ConnsMax, monotonic ns
	byFiles   bool         // ConnsMax was lowered to fit the limit of open files; constant once the server listens

	mu      sync.Mutex
	places  []*place // the oldest first
	evicted int      // of them
}

// place is one connection's share of the reserve.
type place struct {
	stage atomic.Int32 // written by the connection's owner

	// Under admission.mu.
	end     func() // closes the connection, from any goroutine, without blocking; nil until it has an owner
	evicted bool
}

// The stages of a connection in the reserve.
const (
	stageWaiting  = iota // for its peer
	stageOwed            // an answer, so it is not evicted
	stageAnswered        // everything is sent, and the peer has yet to close
)

// ConnLimit describes the limit of connections.
type ConnLimit struct {
	Max         int   // Options.ConnsMax, or what the limit of open files allows
	ByOpenFiles bool  // it is the latter
	Conns       int   // those that count towards it
	Refused     int64 // connections that got no service because of it, TLS included
	ReachedAt   int64 // when a connection last arrived beyond it (see Now); 0: never
}

// ConnLimit may be called from any goroutine.
func (s *Server) ConnLimit() ConnLimit {
	a := &s.admission
	return ConnLimit{
		Max: s.opts.ConnsMax, ByOpenFiles: a.byFiles, Conns: int(a.within.Load()),
		Refused: a.refused.Load(), ReachedAt: a.reachedAt.Load(),
	}
}

// admit counts one more connection, and notes in from if it is in the reserve. It returns false if there are too many
// already, or all are being aborted.
func (s *Server) admit(from *origin) bool {
	if s.phase.Load() == phaseAborting {
		return false
	}
	if !s.countWithin() {
		s.admission.reachedAt.Store(Now())
		if !from.alt {
			from.place = s.takePlace()
		}
		if from.place == nil {
			s.noteRefusal()
			return false
		}
	}
	s.conns.Add(1)
	return true
}

// release takes back an admit. The loops wait for the last one when the server shuts down.
func (s *Server) release(p *place) {
	if p == nil {
		s.admission.within.Add(-1)
	} else {
		s.admission.leave(p)
	}
	if s.conns.Add(-1) == 0 {
		s.noteEmpty()
	}
}

func (s *Server) countWithin() bool {
	for within := &s.admission.within; ; {
		n := within.Load()
		if n >= int64(s.opts.ConnsMax) {
			return false
		}
		if within.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (s *Server) noteRefusal() {
	s.admission.refused.Add(1)
	s.refusals.Log(s.log, "connection refused", "", "limit", "the limit of connections is reached")
}

// takePlace returns nil if the reserve is full.
func (s *Server) takePlace() *place {
	a := &s.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.places)-a.evicted >= s.opts.ConnsReserve/2 {
		a.evictOne()
	}
	if len(a.places) >= s.opts.ConnsReserve {
		return nil
	}
	p := &place{}
	a.places = append(a.places, p)
	return p
}

// evictOne is called under mu.
func (a *admission) evictOne() {
	for _, stage := range [...]int32{stageAnswered, stageWaiting} {
		for _, p := range a.places {
			if p.evicted || p.end == nil || p.stage.Load() != stage {
				continue
			}
			p.evicted = true
			a.evicted++
			if stage == stageWaiting {
				a.refused.Add(1)
			}
			p.end()
			return
		}
	}
}

// own says how to close the connection of p from now on. It does so at once if the last owner was told too late.
func (a *admission) own(p *place, end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.end = end
	if p.evicted {
		end()
	}
}

func (a *admission) leave(p *place) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.places = slices.DeleteFunc(a.places, func(other *place) bool { return other == p })
	if p.evicted {
		a.evicted--
	}
}

// evictLater is for any goroutine. A connection that has got its request meanwhile is closed all the same.
func (c *Conn) evictLater() {
	c.loop.Post(func() {
		if c.place != nil {
			c.Abort()
		}
	})
}

// OverLimit reports that c is in the reserve (Options.ConnsReserve), and that there is still no room for it within
// ConnsMax. If there is, c is an ordinary connection from now on. Otherwise the handler should give one short answer
// and close it. Such a connection does not Move, and is aborted when others need its place, unless it is owed an answer
// (see Hold).
func (c *Conn) OverLimit() bool { return c.place != nil && !c.leaveReserve() }

func (c *Conn) leaveReserve() bool {
	s := c.loop.srv
	if !s.countWithin() {
		return false
	}
	s.admission.leave(c.place)
	c.place = nil
	return true
}

// NoteRefusal counts and logs that the handler turns c away because it is OverLimit.
func (c *Conn) NoteRefusal() { c.loop.srv.noteRefusal() }

// noteStage tells the reserve how far c is, if it is there.
func (c *Conn) noteStage() {
	switch {
	case c.place == nil:
	case c.shut:
		c.place.stage.Store(stageAnswered)
	case c.holds > 0:
		c.place.stage.Store(stageOwed)
	default: // also with output queued, or a peer that does not read would keep its place
		c.place.stage.Store(stageWaiting)
	}
}
