package api

import (
	"math"

	"ayder/api/page"
	"ayder/broker"
)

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

func (mp *topicRead) cost(b *broker.Broker) (cost broker.ReadCost) {
	unread := 0
	for _, p := range mp.Parts {
		if p.First < p.End {
			unread++
		}
	}
	each := messagesRead(&mp.Page, mp.Page.Limit, max(unread, 1))
	for i := 0; i < len(mp.Parts) && cost.Short(); i++ {
		p := &mp.Parts[i]
		cost += b.ReadCost(p.Stream, p.First, p.End, each)
	}
	return cost
}

func (pp *pollPage) cost(b *broker.Broker) (cost broker.ReadCost) {
	unread := 0
	for _, p := range pp.list {
		if p.first < p.end {
			unread++
		}
	}
	each := messagesRead(&pp.page, pp.limit, max(unread, 1))
	for i := 0; i < len(pp.list) && cost.Short(); i++ {
		p := &pp.list[i]
		cost += b.ReadCost(p.stream, p.first, p.end, each)
	}
	return cost
}
