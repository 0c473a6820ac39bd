package api

import (
	"errors"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
)

// pageRead is a read whose positions are decided, and whose page remains to be made: of one partition (consume.go), of
// a whole topic (merge.go) or of a member's partitions (poll_page.go). It holds nothing that aliases its request.
type pageRead interface {
	// target has the text, its limits and its counts.
	target() *page.Page
	// read makes the text from its beginning, on any goroutine. Without block it may fail with broker.ErrCold.
	read(r broker.Reader, block bool) error
	// cost estimates read (read_cost.go).
	cost(b *broker.Broker) broker.ReadCost
	// mayWaitForStore reports whether read may have to wait for the tier store (read_cost.go).
	mayWaitForStore(b *broker.Broker) bool
	// whyMissing explains a message that a read with block has not found. It returns nil if there is none.
	whyMissing(b *broker.Broker) error
	// pass makes the next run of x begin behind what an empty page has left out. It returns false if the page is
	// the answer all the same.
	pass(x *exchange) bool
	// reply ends the text.
	reply(l *loop) reply
}

// finishOnConnLoop is finishRead for the loop that owns the state. All connections share that loop, so it only decides
// what a response holds.
func (l *loop) finishOnConnLoop(x *exchange, r pageRead) (reply, error) {
	if x.conn.loop == l {
		return l.finishRead(x, r)
	}
	return l.onConnLoop(x, func(l *loop, x *exchange) (reply, error) { return l.finishRead(x, r) })
}

// finishRead runs on the connection's loop. It makes the page there if that is small and in memory, as it is for
// readers that keep up, and otherwise on a worker. Then x is answered, or run again.
func (l *loop) finishRead(x *exchange, r pageRead) (reply, error) {
	switch unsent := x.conn.net.Queued() > 0; {
	case x.flags&midStream == 0:
	case unsent && l.longPolls.mayWait(x):
		l.awaitPageSent(x)
		return reply{later: true}, nil
	case unsent, x.wait.stream.backedUp(x.conn):
		return reply{}, errPageUnsent
	}
	pg, memory := r.target(), x.conn.memory.begin(l)
	pg.Limiter, pg.Out = memory, l.body
	pg.Bytes = l.pageBytes(pg.Bytes)
	err := r.read(l.broker.Reader(), false)
	l.body, err = pg.Out, memory.check(pg.Count, err)
	switch {
	case err == broker.ErrCold:
		return reply{later: true}, l.finishOffLoop(l.detach(x), r)
	case err != nil:
		return reply{}, err
	case pg.Count == 0 && l.longPolls.mayWait(x) && r.pass(x):
		l.rerun(l.detach(x))
		return reply{later: true}, nil
	}
	answer := l.finishPage(r)
	if cap(answer.body) > cap(l.body) { // The page's end has made it grow, which the next need not repeat.
		l.body = answer.body
	}
	if x.compresses(&answer) {
		answer.body = append(l.server.broker.Buffers().Get(len(answer.body)+len(answer.ending())), answer.body...)
		l.sendCompressed(l.detach(x), r, answer)
	} else if x.wait.stream == nil || !l.streamPage(x, r, &answer, x.conn.net.Write) {
		return answer.reply, nil
	}
	return reply{later: true}, nil
}

func (l *loop) finishOffLoop(x detachedRequest, r pageRead) error {
	pg, memory := r.target(), &x.conn.memory
	return memory.offload(l, renderJobOf(r, l.server.broker), func(err error) {
		if err = memory.check(pg.Count, err); err == nil {
			err = r.whyMissing(l.server.broker)
		}
		// Each dialect has its own way to say that the floor has overtaken a reader, so the next run or request does.
		switch overtaken := errors.Is(err, problem.OffsetGone); {
		case err != nil && !overtaken:
			l.refuseDetached(x, err)
		case pg.Count == 0 && ((l.longPolls.mayWait(x.exchange) && r.pass(x.exchange)) || overtaken):
			l.rerun(x)
		default:
			if answer := l.finishPage(r); x.compresses(&answer) {
				l.sendCompressed(x, r, answer)
			} else {
				l.sendPooled(x, r, &answer)
			}
		}
	})
}

// sendPooled sends a page whose body is a buffer of the pool.
func (l *loop) sendPooled(x detachedRequest, r pageRead, p *finishedPage) {
	if x.wait.stream == nil || !l.streamPage(x.exchange, r, p, x.conn.writePooled) {
		l.finishRendered(x, p.reply)
	}
}

func (l *loop) consumed(messages, payload int) {
	l.counters.MessagesConsumed.Add(uint64(messages))
	l.counters.BytesConsumed.Add(uint64(payload))
}
