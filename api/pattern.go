package api

import (
	"bytes"
	"strconv"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
)

// consumePattern streams the messages of all topics that match a pattern. It runs on its connection's loop.
func consumePattern(l *loop, x *exchange) (reply, error) {
	a := &x.args
	source, err := x.nativeSource()
	switch {
	case err != nil:
		return reply{}, err
	case !a.has(pPattern):
		return reply{}, wire.ErrBadParameter.With("pattern is required")
	case a.start == startOffset && a.offset != 0:
		return reply{}, wire.ErrBadParameter.With("for a pattern, offset must be earliest or latest")
	case source.Form != page.Lines:
		source.Form = page.Events
	}
	sub := &patternSubscriber{loop: l, atEnd: a.start == startLatest}
	if sub.pattern, err = x.Pattern(string(a.pattern)); err != nil {
		return reply{}, err
	}
	sub.limitTo(x, source)
	if len(x.req.LastEventID) > 0 {
		if err := sub.resumeAfter(x); err != nil {
			return reply{}, err
		}
	}
	x.Consistent = true // so that it ends with this node's leadership
	if !sub.atEnd || source.Form != page.Events {
		return sub.start(x)
	}
	// Without an id at once, a client that is cut off would begin at a later end.
	k := l.detach(x)
	l.broker.Watermark(func(at broker.Fork, err error) {
		l.decode(k.exchange)
		if err == nil {
			sub.opening = string(sub.idOf(at))
			_, err = sub.start(k.exchange)
		}
		if err != nil {
			l.refuse(k.exchange, err)
		}
	})
	return reply{later: true}, nil
}

// idOf returns a block with the id INDEX-TIME.HISTORY. That is a place in the log, because the offsets of thousands of
// partitions would fit into no header.
func (sub *patternSubscriber) idOf(at broker.Fork) []byte {
	b := strconv.AppendUint([]byte("id: "), at.Index, 10)
	b = strconv.AppendUint(append(b, '-'), at.TimeMs, 10)
	return append(sub.loop.server.broker.HistoryAt(at.Index).AppendSuffix(b), "\n\n"...)
}

// resumeAfter has the stream begin after the request's Last-Event-ID, or where a restore has cut the log before that.
func (sub *patternSubscriber) resumeAfter(x *exchange) error {
	place, history, hasValidEnd := broker.CutHistory(x.req.LastEventID)
	indexText, timeText, _ := bytes.Cut(place, []byte("-"))
	index, isIndex := parseUint(indexText, 1<<63-1)
	timeMs, isTime := parseUint(timeText, 1<<63-1)
	if !hasValidEnd || !isIndex || !isTime || sub.Form != page.Events {
		return wire.ErrBadParameter.With("Last-Event-ID must be an id from the event stream of a pattern")
	}
	sub.atEnd, sub.after = false, &broker.Fork{Index: index, TimeMs: timeMs}
	fork, err := sub.loop.server.broker.FindFork(&x.Request, history)
	if fork != nil {
		sub.after = &broker.Fork{Index: min(index, fork.Index), TimeMs: min(timeMs, fork.TimeMs)}
		sub.opening = string(appendReset(nil, problem.ReasonRestored))
	}
	sub.opening += string(sub.idOf(*sub.after))
	return err
}

// keepsRights reports whether the stream's request, as the tokens judge it now, would match the same names.
func (sub *patternSubscriber) keepsRights(x *exchange) bool {
	now, _ := x.Pattern(sub.pattern.Glob)
	return sub.pattern.Equal(now)
}
