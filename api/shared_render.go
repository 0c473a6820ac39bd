package api

import (
	"sync"

	"ayder/api/durable"
	"ayder/broker"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/record"
)

// sharedChunks are the large messages that streams are sending. Each is rendered once, off the loops, and lent to the
// connections of all who come to it before the last has sent it.
type sharedChunks struct {
	mu  sync.Mutex
	all map[sharedChunkKey]*sharedChunk
}

// sharedChunkKey is equal for equal text.
type sharedChunkKey struct {
	stream     record.Stream
	id, offset uint64 // id is that of a durable stream
	style      string
}

// sharedChunk is one of them. Each member waits for memory in its own token's name, and the first to get some makes the
// chunk. So nobody waits behind another token.
//
// A slow client keeps the chunk for as long as it likes. Therefore it is given only to tokens that have had memory for
// it, and is charged to one that still has a member.
type sharedChunk struct {
	registry *sharedChunks
	key      sharedChunkKey

	// Under registry.mu.
	members     map[*eventStream]func() // what is to be called on the member's loop to send it; nil once posted
	admitted    map[*auth.Scope]bool    // the tokens that have had memory
	claimOwner  *eventStream            // in whose token's name the claim is
	claim       *budget.Claim
	begun, made bool

	// Constant once it is made.
	text    []byte              // empty: the message is gone
	payload int                 // as in page.Page
	pending durable.PendingText // after it, in a durable stream
	err     error
}

// share sends the message for which s has just lacked memory, or was too large. render fills in text and payload, if
// nobody else does. done is called once the text is queued, unless s is over by then.
func (s *eventStream) share(
	key sharedChunkKey, render func(*sharedChunk, broker.Reader) error, done func(*sharedChunk),
) {
	l, r := s.conn.loop, &s.conn.memory
	registry := &l.server.sharedChunks
	registry.mu.Lock()
	defer registry.mu.Unlock()
	p := registry.all[key]
	if p == nil {
		p = &sharedChunk{
			registry: registry, key: key, members: map[*eventStream]func(){}, admitted: map[*auth.Scope]bool{},
		}
		registry.all[key] = p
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

// admit is called when s has got memory.
func (p *sharedChunk) admit(s *eventStream, render func(*sharedChunk, broker.Reader) error) {
	if s.awaited != p {
		return
	}
	p.registry.mu.Lock()
	defer p.registry.mu.Unlock()
	r := &s.conn.memory
	if !p.begun {
		p.make(s, render)
	}
	r.release()
	if !p.admitted[r.token] {
		p.admitted[r.token] = true
		if p.made {
			p.sendToAdmitted()
		}
	}
}

// make has the chunk rendered in the memory that s has got.
func (p *sharedChunk) make(s *eventStream, render func(*sharedChunk, broker.Reader) error) {
	p.begun = true
	p.claimOwner = s
	p.claim = s.conn.memory.claim.Swap(nil)
	job := func(r broker.Reader) error { return render(p, r) }
	s.conn.loop.broker.OffloadAnyway(broker.ShortRead, job, func(err error) {
		p.registry.mu.Lock()
		defer p.registry.mu.Unlock()
		p.made, p.err = true, err
		p.claim.Resize(len(p.text))
		p.sendToAdmitted()
		p.reassignClaim()
	})
}

// sendToAdmitted has the chunk sent to the members that are admitted and have yet to hear of it.
func (p *sharedChunk) sendToAdmitted() {
	for s, send := range p.members {
		if send != nil && p.admitted[s.conn.memory.token] {
			p.members[s] = nil
			s.conn.loop.net.Post(send)
		}
	}
}

func (p *sharedChunk) send(s *eventStream, done func(*sharedChunk)) {
	if s.awaited != p {
		return
	}
	s.awaited = nil
	s.conn.memory.release()
	if p.err == nil && len(p.text) > 0 {
		s.lend(p.text, func() { p.leave(s) })
	} else {
		p.leave(s)
	}
	s.busy = false
	done(p)
	s.notify()
}

func (p *sharedChunk) leave(s *eventStream) {
	p.registry.mu.Lock()
	defer p.registry.mu.Unlock()
	delete(p.members, s)
	p.reassignClaim()
}

// reassignClaim passes the claim on when its owner has left, or drops the chunk if nobody is there to take it.
func (p *sharedChunk) reassignClaim() {
	_, hasOwner := p.members[p.claimOwner]
	if hasOwner || p.begun != p.made || (!p.begun && len(p.members) > 0) || p.registry.all[p.key] != p {
		return
	}
	defer p.claim.Release()
	for s := range p.members {
		if token := s.conn.memory.token; p.admitted[token] {
			p.claimOwner, p.claim = s, s.conn.loop.server.broker.ClaimMemory(token)
			p.claim.Resize(len(p.text))
			return
		}
	}
	delete(p.registry.all, p.key)
	for s := range p.members {
		s.conn.loop.net.Post(func() { p.retry(s) })
	}
	clear(p.members)
}

// retry lets a member begin again whose token has had no memory for as long as the chunk lasted.
func (p *sharedChunk) retry(s *eventStream) {
	if s.awaited == p {
		s.awaited, s.busy = nil, false
		s.conn.memory.release()
		s.notify()
	}
}
