package api

import "slices"

// replayTurnBytes is how much a stream of a pattern sends before the next evicted partition has its turn.
const replayTurnBytes = 16 << 20

// evictedTurns has the due partitions of a patternSubscriber whose next message is in the tier store. One of them goes
// on for a while, in alternation with the local ones. If all took turns with a chunk each, the cache would have dropped
// a row group by the time that its partition came again.
type evictedTurns struct {
	due       []*tailedPartition
	current   *tailedPartition
	until     int  // the value of behind that ends its turn
	localNext bool // the last turn was an evicted partition's
}

// nextOffset is that of the next message that the stream can get.
func (at *tailedPartition) nextOffset() uint64 { return max(at.next, at.Floor()) }

func (sub *patternSubscriber) isEvicted(at *tailedPartition) bool {
	return !at.searches && sub.loop.server.broker.IsEvicted(at.Stream(), at.nextOffset(), at.end)
}

func (sub *patternSubscriber) queueEvicted(at *tailedPartition) {
	if e := &sub.evicted; at == e.current && sub.behind < e.until {
		e.due = slices.Insert(e.due, 0, at)
	} else {
		e.due = append(e.due, at)
	}
}

// takeDue returns the partition whose turn it is, or nil. The stream waits for the store only if nothing else is due.
func (sub *patternSubscriber) takeDue() *tailedPartition {
	e, queue := &sub.evicted, &sub.due
	e.localNext = len(e.due) > 0 && (len(sub.due) == 0 || (!e.localNext && sub.isFetched(e.due[0])))
	if e.localNext {
		queue = &e.due
		if e.current != e.due[0] {
			e.current, e.until = e.due[0], sub.behind+replayTurnBytes
		}
	}
	if len(*queue) == 0 {
		return nil
	}
	at := (*queue)[0]
	(*queue)[0], *queue = nil, (*queue)[1:]
	at.isDue = false
	return at
}

// isFetched begins the fetch if not. A failure shows when the partition is read.
func (sub *patternSubscriber) isFetched(at *tailedPartition) bool {
	ready, _ := sub.loop.server.broker.Prefetch(at.Stream(), at.nextOffset(), nil)
	return ready
}
