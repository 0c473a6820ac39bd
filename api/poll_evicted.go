package api

import (
	"ayder/broker"
	"ayder/internal/record"
)

func (pp *pollPage) broker() *broker.Broker { return pp.memory.conn.loop.server.broker }

func (pp *pollPage) unread(i int) (s record.Stream, first, end uint64) {
	return pp.list[i].stream, pp.list[i].first, pp.list[i].end
}

func (pp *pollPage) hasEvicted() bool {
	for i := range pp.list {
		if pp.broker().IsEvicted(pp.unread(i)) {
			return true
		}
	}
	return false
}

// readWithEvicted makes a page of what is local or already fetched, and has the rest fetched for the next poll. Only if
// that page is empty does it wait for the tier store, and report its failure.
func (pp *pollPage) readWithEvicted(r broker.Reader) error {
	b, waits := pp.broker(), false
	held := b.HeldBack(len(pp.list), pp.unread)
	r = b.WaitingOnlyIf(r, func() bool { return waits && pp.page.Count == 0 })
	for {
		for i := range pp.list {
			pp.list[i].held = held[i]
		}
		if err := pp.readPartitions(r, true); err != nil || waits || pp.page.Count > 0 || pp.memory.need > 0 {
			return err
		}
		waits = true
	}
}
