package api

import (
	"sync"

	"ayder/broker"
	"ayder/internal/budget"
	"ayder/internal/record"
)

// pieces are the large messages that streams are sending. Each is rendered once, off the loops, and lent to the
// connections of all who come to it before the last has sent it.
type pieces struct {
	mu  sync.Mutex
	all map[pieceKey]*piece
}

// pieceKey is equal for equal text.
type pieceKey struct {
	stream     record.Stream
	id, offset uint64 // id is that of a durable stream
	style      string
}

// piece is one of them. Each member waits for room in its own token's name, and the first to get some makes the piece.
// So nobody waits behind another token.
type piece struct {
	pieces *pieces
	key    pieceKey

	// Under pieces.mu.
	members     map[*eventStream]func() // what is to be called on the member's loop when it is made
	claim       *budget.Claim
	begun, made bool

	// Constant once it is made.
	text    []byte // empty: the message is gone
	payload int    // as in page.Page
	err     error
}

// share sends the message for which s has just lacked room, or was too large. render fills in text and payload, if
// nobody else does. done is called once the text is queued, unless s is over by then.
func (s *eventStream) share(key pieceKey, render func(*piece, broker.Reader) error, done func(*piece)) {
	l, r := s.conn.loop, &s.conn.room
	ps := &l.server.pieces
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.all[key]
	if p == nil {
		p = &piece{pieces: ps, key: key, members: map[*eventStream]func(){}}
		ps.all[key] = p
	}
	s.busy, s.awaited = true, p
	p.members[s] = func() { p.send(s, done) }
	if p.made {
		l.net.Post(p.members[s])
	} else if !p.begun {
		r.await(l, func() { p.make(s, render) })
	}
}

// make is called when s has got room.
func (p *piece) make(s *eventStream, render func(*piece, broker.Reader) error) {
	if s.awaited != p {
		return
	}
	p.pieces.mu.Lock()
	defer p.pieces.mu.Unlock()
	if p.begun {
		s.conn.room.release()
		return
	}
	p.begun, p.claim = true, s.conn.room.claim.Swap(nil)
	s.conn.loop.broker.OffloadAnyway(func(r broker.Reader) error { return render(p, r) }, func(err error) {
		p.pieces.mu.Lock()
		defer p.pieces.mu.Unlock()
		p.made, p.err = true, err
		p.claim.Resize(len(p.text))
		for s, send := range p.members {
			s.conn.loop.net.Post(send)
		}
		p.dropIfUnused()
	})
}

func (p *piece) send(s *eventStream, done func(*piece)) {
	if s.awaited != p {
		return
	}
	s.awaited = nil
	s.conn.room.release()
	if p.err == nil && len(p.text) > 0 {
		s.writeChunk(p.text, s.conn.net.Lend)
		s.conn.loop.broker.AfterSent(s.conn.net, func() { p.leave(s) })
	} else {
		p.leave(s)
	}
	s.busy = false
	done(p)
	s.notify()
}

func (p *piece) leave(s *eventStream) {
	p.pieces.mu.Lock()
	defer p.pieces.mu.Unlock()
	delete(p.members, s)
	p.dropIfUnused()
}

func (p *piece) dropIfUnused() {
	if len(p.members) == 0 && p.begun == p.made {
		delete(p.pieces.all, p.key)
		p.claim.Release()
	}
}
