package api

import (
	"slices"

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
	for i := range pp.list { // The cache shares itself among them, and the page is divided among those that are ready.
		ready := true
		if s, first, end := pp.unread(i); first < end {
			ready, _ = b.Prefetch(s, first, nil)
		}
		pp.list[i].held = !ready
	}
	r = b.WaitingOnlyIf(r, func() bool { return waits && pp.page.Count == 0 })
	err := pp.readPartitions(r, true)
	i := slices.IndexFunc(pp.list, func(p position) bool { return p.held })
	if err != nil || i < 0 || pp.page.Count > 0 || pp.memory.need > 0 {
		return err
	}
	waits, pp.list[i].held = true, false
	return pp.readPartitions(r, true)
}
