package api

import (
	"unsafe"

	"ayder/broker"
	"ayder/internal/invariant"
)

// parcel takes a request from its connection's loop to the loop that owns what it concerns, and brings the answer back.
// All parcels of a turn cross in one post (netpoll.Loop.Send), and all are reused, so forwarding allocates nothing.
//
// The response is always rendered at home. A produce is also checked there, and the owner only appends it. Any other
// request is decoded again by the owner.
type parcel struct {
	// These belong to the connection's loop throughout.
	home         *loop
	next         *parcel // in its connection's convoy
	size         int     // its share of parcels.away
	inConvoy     bool
	inOrder      bool // no response that was due before the convoy's is pending
	returned     bool
	arrive, back func() // open and receive, bound once

	// The rest belongs to the loop that has the request.
	there   *loop // where it is sent, and then where it was answered
	x       exchange
	bytes   []byte // what x refers to
	headers []byte // of a produce's messages
	kept    bool   // x has outlived its first run, so the parcel is not reused

	answered bool // if not, it has come back without a run
	meta     meta
	durable  int64
	reply    reply
	body     []byte // of reply, unless that owns its own
	ack      ack    // with the next two instead of reply, if reply.unrendered
	outcome  broker.Outcome
	at       int64
}

// convoy is a connection's pipelined writes that are away, oldest first. They all go to one loop, which runs them in
// their order, and their responses are sent in that order.
//
// A write that cannot finish in its first run, because it must wait or go on to another loop, halts the convoy. Those
// behind it come back without a run, and are sent again once it is answered.
type convoy struct {
	first, last *parcel
	to          *loop
	out         int  // parcels that have not come back
	bytes       int  // its share of parcels.away
	halted      bool // belongs to the loop that runs the parcels while any is out
}

// parcels sends and reuses those of one loop.
type parcels struct {
	loop    *loop
	running *parcel // of any loop, in its first run here
	away    int     // bytes in convoys; beyond most, a connection has to wait for its answers
	most    int

	idle      []*parcel
	idleBytes int  // at most most
	used      bool // since the timer was set
	watched   bool // the timer is set
	timer     broker.Timer
}

func (p *parcel) memory() int { return int(unsafe.Sizeof(*p)) + cap(p.bytes) + cap(p.body) }

// send takes x, which is being run on its connection's loop, to another loop.
func (ps *parcels) send(x *exchange, there *loop) {
	c, p := x.conn, ps.take()
	p.pack(x)
	if p.inConvoy = x.route.is(pipelined); !p.inConvoy {
		c.exclusive, p.there = true, there
		ps.loop.net.Send(there.net, p.arrive)
		return
	}
	v := &c.convoy
	p.inOrder = v.first != nil || c.pending == 1
	if v.first == nil {
		v.first, v.to = p, there
	} else {
		v.last.next = p
	}
	v.last, p.size = p, p.memory()+cap(p.x.buffer)+x.bodyBytes()-len(x.body)
	ps.count(c, p.size)
	if !p.inOrder || ps.away > ps.most {
		c.exclusive = true
	}
	v.send(p)
}

func (v *convoy) send(p *parcel) {
	v.out++
	p.there, p.returned = v.to, false
	p.home.net.Send(v.to.net, p.arrive)
}

// count changes the bytes that c has away. A closed connection counts for nothing: its parcels may never come back.
func (ps *parcels) count(c *conn, bytes int) {
	if !c.closed.Load() {
		ps.away, c.convoy.bytes = ps.away+bytes, c.convoy.bytes+bytes
	}
}

// pack makes p.x a copy of x that owns its bytes.
func (p *parcel) pack(x *exchange) {
	a, headers := &x.args, p.home.headers
	if !x.route.is(checkedAtHome) {
		a, headers = &args{}, nil
	}
	size := len(x.head) + len(a.topic) + len(a.key) + len(a.idem) + len(headers)
	if !x.owned {
		x.buffer = x.conn.net.Take(x.body)
	}
	copied := !x.owned && x.buffer == nil
	if copied {
		size += len(x.body)
	}
	if p.bytes = p.bytes[:0]; cap(p.bytes) < size {
		p.bytes = make([]byte, 0, size+size/8) // the next may be a little longer
	}
	k := &p.x
	*k = *x
	k.parcel, k.owned, k.checked, k.req = p, true, x.route.is(checkedAtHome), nil
	k.args.topic, k.args.key, k.args.idem, p.headers = p.own(a.topic), p.own(a.key), p.own(a.idem), p.own(headers)
	if copied {
		k.body = p.own(x.body)
	}
	k.head = p.own(x.head) // last, because the owner seldom reads it
}

func (p *parcel) own(b []byte) []byte {
	from := len(p.bytes)
	p.bytes = append(p.bytes, b...)
	return p.bytes[from:len(p.bytes):len(p.bytes)]
}

// open runs the request on the loop that it was sent to.
func (p *parcel) open() {
	l := p.there
	if p.inConvoy && p.x.conn.convoy.halted {
		p.x.checked = false // its token may be gone by the time that it comes again
		l.net.Send(p.home.net, p.back)
		return
	}
	l.parcels.running = p
	l.serve(&p.x)
	l.parcels.running = nil
}

// keep is called when the request outlives its first run. One that is alone leaves its parcel, which a long poll would
// otherwise hold for as long as it waits.
func (p *parcel) keep() {
	p.kept = true
	if p.inConvoy {
		p.x.conn.convoy.halted = true
	} else {
		p.x.parcel = nil
	}
}

// answer is responder.finish on l for a request in a parcel.
func (p *parcel) answer(l *loop, m *meta, durable int64, r *reply) {
	p.there, p.answered, p.meta, p.durable, p.reply = l, true, *m, durable, *r
	if !r.owned {
		p.body = append(p.body[:0], r.body...)
		p.reply.body = p.body
	}
	l.net.Send(p.home.net, p.back)
}

// receive takes a parcel back on its connection's loop.
func (p *parcel) receive() {
	ps, c := &p.home.parcels, p.x.conn
	if !p.inConvoy {
		ps.respond(p)
		return
	}
	v := &c.convoy
	v.out--
	p.returned = true
	if !p.answered {
		c.exclusive = true // nothing may join the convoy before p is sent again
	}
	for p = v.first; p != nil && p.returned && p.answered; p = v.first {
		v.first, v.to = p.next, p.there
		ps.count(c, -p.size)
		ps.respond(p)
	}
	if v.first == nil {
		v.last = nil
	}
	if v.out == 0 {
		for v.halted = false; p != nil && !c.gone(); p = p.next {
			v.send(p)
		}
	}
}

// respond sends the response that p has brought, and is done with p.
func (ps *parcels) respond(p *parcel) {
	if p.reply.unrendered {
		p.ack.loop = ps.loop
		p.reply = p.ack.response(p.outcome, p.at)
	}
	ps.loop.responder.send(p.x.conn, &p.meta, p.durable, &p.reply, p.inOrder)
	if p.kept || ps.idleBytes+p.memory() > ps.most {
		return
	}
	invariant.Spoil(p.bytes)
	invariant.Spoil(p.body)
	*p = parcel{home: p.home, arrive: p.arrive, back: p.back, bytes: p.bytes, body: p.body}
	ps.idle, ps.idleBytes = append(ps.idle, p), ps.idleBytes+p.memory()
	if !ps.watched {
		ps.watch(0)
	}
}

func (ps *parcels) take() *parcel {
	ps.used = true
	if n := len(ps.idle) - 1; n >= 0 {
		p := ps.idle[n]
		ps.idle[n], ps.idle, ps.idleBytes = nil, ps.idle[:n], ps.idleBytes-p.memory()
		return p
	}
	p := &parcel{home: ps.loop}
	p.arrive, p.back = p.open, p.receive
	return p
}

// watch frees the idle parcels once none has been sent for a while.
func (ps *parcels) watch(int64) {
	if ps.watched && !ps.used {
		ps.idle, ps.idleBytes, ps.watched = nil, 0, false
		return
	}
	ps.watched, ps.used = true, false
	ps.loop.broker.SetTimer(&ps.timer, ps.loop.net.Now()+int64(parcelsIdleAfter), ps.watch)
}

// follows reports that x, which l is about to run, must not overtake writes of its connection that are away.
func (x *exchange) follows(l *loop) bool {
	return x.conn.loop == l && x.parcel == nil && x.conn.convoy.first != nil
}

// joinConvoy adds x to its connection's convoy, wherever it belongs. Nothing of the broker's state may decide about it
// here, because the writes before it may yet change that.
func (l *loop) joinConvoy(x *exchange) {
	_, err := x.Begin(l.broker)
	if err == nil {
		err = x.Try(l.broker) // which ends with onward at the latest
	}
	if err != nil {
		x.Refuse(l.broker, err, nil)
	}
}

// onward sends a request to the loop of the convoy.
func (v *convoy) onward() error { return broker.WrongLoop(v.to.index) }
