package api

import (
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/record"
)

// An export is a stream with until=end. It has all that was there when it began, or it fails.

var errExportNeedsChunks = wire.ErrBadParameter.With("until=end needs HTTP/1.1, because over HTTP/1.0 an export that " +
	"was cut off would look complete; in nginx, set proxy_http_version 1.1, in every proxy on the way")

var errRowsNeedChunks = problem.Truncated.With("the result is so large that it is streamed, which needs HTTP/1.1 in " +
	"the client and in every proxy").WithLimit("output")

// frameToEnd is for a request whose stream would have an end of its own. Only the last chunk tells that from a crash: a
// reset does not get through TCP proxies, and nginx takes one under TLS for a normal end.
//
// HTTP/1.0 has no chunks. But "Connection: close" is a header of HTTP/1.1, so whoever sends it knows them, as nginx
// does, which asks in this way by default. Other clients can do without if the last line is the result, as in a query.
func (x *exchange) frameToEnd() error {
	x.flags |= endsItself
	switch {
	case x.flags&isHTTP10 == 0:
	case httpparse.EqualFold(x.req.Lookup("connection"), "close"):
		x.flags &^= isHTTP10
	case x.args.has(pUntil):
		return errExportNeedsChunks
	}
	return nil
}

// exportsAtLeader reports that this follower should forward an export of these partitions. Retention is deleting from
// them, and only the leader can make it wait. Without a leader nothing is deleted.
func (l *loop) exportsAtLeader(x *exchange, partitions ...*engine.Partition) bool {
	if !x.Follower || !x.args.has(pUntil) || !l.server.forwards(x) {
		return false
	}
	for _, p := range partitions {
		t := l.engine.TopicByID(p.Stream().Topic)
		if t != nil && p.Floor() > 0 && l.engine.Retention(t, p.Stream().Partition) != (engine.Policy{}) {
			_, err := l.server.leaderOf(x)
			return err == nil && !l.behindFor(x)
		}
	}
	return false
}

// exportPins keeps retention from deleting what an export has yet to read.
type exportPins map[record.Stream]exportPin

type exportPin struct {
	*engine.Pin
	end uint64
}

// add pins p from first to end, and returns where to begin. Unless first is exact, that is past the messages whose
// deletion is under way.
func (pins *exportPins) add(e *engine.Engine, p *engine.Partition, first, end uint64, exact bool) uint64 {
	if p == nil || first >= end {
		return first
	}
	if *pins == nil {
		*pins = exportPins{}
	}
	pin, floor := e.Pin(p, first)
	(*pins)[p.Stream()] = exportPin{pin, end}
	if !exact {
		first = max(first, min(floor, end))
	}
	pins.move(p.Stream(), first)
	return first
}

// move notes that the export needs nothing of s below next.
func (pins exportPins) move(s record.Stream, next uint64) {
	switch pin, has := pins[s]; {
	case !has:
	case next < pin.end:
		pin.Move(next)
	default:
		pin.Release()
		delete(pins, s)
	}
}

func (pins exportPins) release() {
	for _, pin := range pins {
		pin.Release()
	}
	clear(pins)
}

// namesPosition reports that the client has said where to begin, so the export must not begin later.
func (x *exchange) namesPosition() bool {
	return (x.args.start == startOffset && x.args.offset > 0) || x.args.has(pCursor) || len(x.req.LastEventID) > 0
}
