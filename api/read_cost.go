package api

import (
	"math"
	"slices"

	"ayder/api/page"
	"ayder/broker"
	"ayder/internal/record"
)

// renderJobOf gives a read that may wait for the tier store no buffer, because hundreds of them may wait at once.
func renderJobOf(r pageRead, b *broker.Broker) renderJob {
	pg := r.target()
	job := renderJob{&pg.Out, pg.Bytes, r.cost(b), r.read}
	if r.mayWaitForStore(b) {
		job.size = 0
	}
	return job
}

// mayWaitAt reports whether pg may wait for the tier store before it has a message of [first, end).
func mayWaitAt(b *broker.Broker, pg *page.Page, s record.Stream, first, end uint64) bool {
	scans := pg.Since != 0 || pg.Filter != nil
	return b.IsEvicted(s, first, end) && (scans || b.FetchedEnd(s, first, end) == first)
}

func (pg *partitionRead) mayWaitForStore(b *broker.Broker) bool {
	return mayWaitAt(b, pg.Page, pg.Stream, pg.First, pg.End)
}

func (mp *topicRead) mayWaitForStore(b *broker.Broker) bool {
	return slices.ContainsFunc(mp.Parts, func(p page.Part) bool {
		return mayWaitAt(b, &mp.Page, p.Stream, p.First, p.End)
	})
}

func (pp *pollPage) mayWaitForStore(b *broker.Broker) bool {
	return slices.ContainsFunc(pp.list, func(p position) bool {
		return mayWaitAt(b, &pp.page, p.stream, p.first, p.end)
	})
}

// messagesRead returns how many messages of each of some partitions a page with that limit is expected to read.
func messagesRead(pg *page.Page, limit, partitions int) uint64 {
	if pg.Filter != nil || pg.Since != 0 { // it may pass over any number
		return math.MaxUint64
	}
	return uint64(limit/partitions) + 1
}

func (pg *partitionRead) cost(b *broker.Broker) broker.ReadCost {
	return b.ReadCost(pg.Stream, pg.First, pg.End, messagesRead(pg.Page, pg.Limit, 1))
}

func (mp *topicRead) cost(b *broker.Broker) broker.ReadCost {
	return partitionsCost(b, &mp.Page, mp.Page.Limit, len(mp.Parts), func(i int) (record.Stream, uint64, uint64) {
		return mp.Parts[i].Stream, mp.Parts[i].First, mp.Parts[i].End
	})
}

func (pp *pollPage) cost(b *broker.Broker) broker.ReadCost {
	return partitionsCost(b, &pp.page, pp.limit, len(pp.list), pp.unread)
}

// partitionsCost is the cost of a page whose limit is shared by those of its partitions that have unread messages.
func partitionsCost(
	b *broker.Broker, pg *page.Page, limit, partitions int, unread func(i int) (s record.Stream, first, end uint64),
) (cost broker.ReadCost) {
	sharing := 0
	for i := range partitions {
		if _, first, end := unread(i); first < end {
			sharing++
		}
	}
	each := messagesRead(pg, limit, max(sharing, 1))
	for i := 0; i < partitions && cost.Short(); i++ {
		s, first, end := unread(i)
		cost += b.ReadCost(s, first, end, each)
	}
	return cost
}
