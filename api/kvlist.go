package api

import (
	"ayder/api/page"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/jsonscan"
)

// kvList lists the keys of a namespace in byte order, or watches them. A page also ends after scanning kvScanMax keys,
// including expired ones, so that it cannot stall the loop; or when it has no memory, or the turn has no time.
func kvList(l *loop, x *exchange) (reply, error) {
	if x.args.watch {
		return l.kv.watch(x)
	}
	at, err := l.kv.key(x)
	if err != nil {
		return reply{}, err
	}
	a := &x.args
	after := a.after
	if !a.has(pAfter) {
		after = nil
	}
	x.conn.memory.beginOnLoop(l)
	pg := kvPage{loop: l, x: x, out: append(l.body[:0], `{"keys":[`...)}
	l.broker.Shard().KV().List(a.namespace, a.prefix, after, l.broker.Keys().TimeMs(&x.Request), pg.add)
	l.body = pg.finish(l.engine.KVEnd(at.Bucket), l.server.broker.HistoryOfKeys(at.Bucket))
	return reply{status: 200, body: l.body}, nil
}

// kvPage is a page of keys under construction.
type kvPage struct {
	loop  *loop
	x     *exchange
	out   []byte
	count int
	seen  int
	last  []byte // the last key looked at
	more  bool
}

// add renders a key; false when the page is full.
func (pg *kvPage) add(key []byte, e engine.KVEntry, live bool) bool {
	size := len(pg.out) + page.Estimate(len(key))
	if pg.count >= pg.x.args.limit || pg.seen >= kvScanMax || !pg.x.conn.memory.Fits(size) {
		pg.more = true
		return false
	}
	pg.seen++
	pg.last = append(pg.last[:0], key...)
	if !live {
		return true
	}
	pg.count++
	if pg.count > 1 {
		pg.out = append(pg.out, ',')
	}
	b := page.AppendBytes(append(pg.out, '{'), "key", key, false)
	b = jsonscan.AppendUintMember(b, "cas", e.CAS)
	b = pg.loop.kv.appendTTL(b, pg.x, e.Expiry)
	pg.out = append(jsonscan.AppendUintMember(b, "size", uint64(e.Size)), '}')
	return true
}

// finish closes the page; it knows of the changes below end.
func (pg *kvPage) finish(end uint64, history broker.History) []byte {
	b := jsonscan.AppendUintMember(append(pg.out, ']'), "count", uint64(pg.count))
	b = append(b, `,"last_event_id":"`...)
	if history.Within(pg.loop.server.broker.Upgrade()) { // The answer stays what it was before the upgrade.
		b = appendWatchID(b, end, broker.History{})
	} else {
		b = appendWatchID(b, end, history)
	}
	b = append(b, '"')
	b = history.AppendMember(b)
	if !pg.more {
		b = append(b, `,"truncated":false`...)
		return append(page.AppendFollower(b, pg.x.Follower), '}')
	}
	b = append(b, `,"truncated":true,`...)
	b = page.AppendBytes(b, "next_after", pg.last, false)
	return append(page.AppendFollower(b, pg.x.Follower), '}')
}
