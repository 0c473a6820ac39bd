package api

import (
	"sync"

	"ayder/api/durable"
	"ayder/broker"
	"ayder/internal/auth"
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
//
// A slow client keeps the piece for as long as it likes. Therefore it is given only to tokens that have had room for
// it, and is charged to one that still has a member.
type piece struct {
	pieces *pieces
	key    pieceKey

	// Under pieces.mu.
	members     map[*eventStream]func() // what is to be called on the member's loop to send it; nil once posted
	admitted    map[*auth.Scope]bool    // the tokens that have had room
	payer       *eventStream            // in whose token's name the claim is
	claim       *budget.Claim
	begun, made bool

	// Constant once it is made.
	text    []byte       // empty: the message is gone
	payload int          // as in page.Page
	seam    durable.Seam // after it, in a durable stream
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
		p = &piece{pieces: ps, key: key, members: map[*eventStream]func(){}, admitted: map[*auth.Scope]bool{}}
		ps.all[key] = p
	}
	s.busy, s.awaited = true, p
	p.members[s] = func() { p.send(s, done) }
	if !p.admitted[r.token] {
		r.await(l, func() { p.admit(s, render) })
	} else if p.made {
		l.net.Post(p.members[s])
		p.members[s] = nil
	}
}

// admit is called when s has got room.
func (p *piece) admit(s *eventStream, render func(*piece, broker.Reader) error) {
	if s.awaited != p {
		return
	}
	p.pieces.mu.Lock()
	defer p.pieces.mu.Unlock()
	r := &s.conn.room
	if !p.begun {
		p.make(s, render)
	}
	r.release()
	if !p.admitted[r.token] {
		p.admitted[r.token] = true
		if p.made {
			p.announce()
		}
	}
}

// make has the piece rendered in the room that s has got.
func (p *piece) make(s *eventStream, render func(*piece, broker.Reader) error) {
	p.begun, p.payer, p.claim = true, s, s.conn.room.claim.Swap(nil)
	s.conn.loop.broker.OffloadAnyway(func(r broker.Reader) error { return render(p, r) }, func(err error) {
		p.pieces.mu.Lock()
		defer p.pieces.mu.Unlock()
		p.made, p.err = true, err
		p.claim.Resize(len(p.text))
		p.announce()
		p.settle()
	})
}

// announce has the piece sent to the members that are admitted and have yet to hear of it.
func (p *piece) announce() {
	for s, send := range p.members {
		if send != nil && p.admitted[s.conn.room.token] {
			p.members[s] = nil
			s.conn.loop.net.Post(send)
		}
	}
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
	p.settle()
}

// settle passes the charge on when the payer has left, or drops the piece if nobody is there to take it.
func (p *piece) settle() {
	_, paid := p.members[p.payer]
	if paid || p.begun != p.made || (!p.begun && len(p.members) > 0) || p.pieces.all[p.key] != p {
		return
	}
	defer p.claim.Release()
	for s := range p.members {
		if token := s.conn.room.token; p.admitted[token] {
			p.payer, p.claim = s, s.conn.loop.server.broker.ClaimMemory(token)
			p.claim.Resize(len(p.text))
			return
		}
	}
	delete(p.pieces.all, p.key)
	for s := range p.members {
		s.conn.loop.net.Post(func() { p.miss(s) })
	}
	clear(p.members)
}

// miss lets a member begin again whose token has had no room for as long as the piece lasted.
func (p *piece) miss(s *eventStream) {
	if s.awaited == p {
		s.awaited, s.busy = nil, false
		s.conn.room.release()
		s.notify()
	}
}
