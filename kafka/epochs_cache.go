package kafka

import (
	"slices"
	"sync"

	"ayder/broker"
	"ayder/internal/record"
)

// epochCache remembers the epochs that were read from the log, because monitors of lag ask for every group's offsets
// again and again. A partition's epochs only rise, so a record between two of one epoch has that too, and so has every
// record after one of the present epoch. Thus neither a group that rests nor one that keeps up causes another read.
//
// Broker.ForkOffset could tell as well, but it searches all of a topic's partitions, with many reads for each.
type epochCache struct {
	mu     sync.Mutex
	ranges map[record.Stream][]epochRange
	count  int // of all ranges
}

// epochRange is the lowest and the highest offset of a partition that were found to have an epoch.
type epochRange struct {
	first, last uint64
	epoch       int32
}

// find is leaderEpochs.epochAt, and reads the log only if it must.
func (c *epochCache) find(e leaderEpochs, stored broker.StoredRange, offset uint64) int32 {
	offset = max(offset, stored.Earliest)
	if epoch, known := c.get(stored.Stream, offset, e.present()); known {
		return epoch
	}
	epoch, hasRecord := e.epochAt(stored, offset)
	if hasRecord {
		c.add(stored.Stream, offset, epoch)
	}
	return epoch
}

func (c *epochCache) get(partition record.Stream, offset uint64, present int32) (epoch int32, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.ranges[partition] {
		if r.first <= offset && (offset <= r.last || r.epoch == present) {
			return r.epoch, true
		}
	}
	return none, false
}

func (c *epochCache) add(partition record.Stream, offset uint64, epoch int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ranges := c.ranges[partition]
	if i := slices.IndexFunc(ranges, func(r epochRange) bool { return r.epoch == epoch }); i >= 0 {
		ranges[i].first, ranges[i].last = min(ranges[i].first, offset), max(ranges[i].last, offset)
		return
	}
	if c.ranges == nil || c.count >= epochRangesMax {
		c.ranges, c.count = map[record.Stream][]epochRange{}, 0
	}
	c.ranges[partition] = append(c.ranges[partition], epochRange{offset, offset, epoch})
	c.count++
}
