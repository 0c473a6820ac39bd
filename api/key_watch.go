package api

import (
	"ayder/api/page"
	"ayder/broker/keywatch"
)

// allKeys matches messages without a key too.
var allKeys = []keywatch.Key{{IsPrefix: true}}

// keysOf returns keys of which a message needs one to pass f, or nil if f has no such condition.
func keysOf(f *page.Filter) (keys []keywatch.Key) {
	switch {
	case f == nil:
	case f.HasKey:
		keys = append(keys, keywatch.Key{Text: string(f.Key)})
	case len(f.AnyKey) > 0:
		for _, key := range f.AnyKey {
			keys = append(keys, keywatch.Key{Text: string(key)})
		}
	case len(f.KeyPrefix) > 0:
		keys = append(keys, keywatch.Key{Text: string(f.KeyPrefix), IsPrefix: true})
	}
	return keys
}

// watchKeys lets lp wait for the keys that x filters by. It returns false if there are none.
func (lp *longPoll) watchKeys(x *exchange) bool {
	keys, read := keysOf(x.args.filter()), &lp.wait.read
	if keys == nil {
		return false
	}
	positions := []position{{stream: read.at.stream, first: read.at.offset}}
	if read.merge != nil {
		positions = read.merge.positions
	}
	w := lp.loop.keyWatches.Watch(positions[0].stream, keys, string(x.args.group), lp.notify)
	for _, p := range positions {
		w.AddPartition(p.first)
	}
	lp.loop.longPolls.keyWatches[lp] = w
	return true
}

// stopWatchingKeys makes the next run of lp begin behind the messages of other keys.
func (lp *longPoll) stopWatchingKeys() {
	w, read := lp.loop.longPolls.keyWatches[lp], &lp.wait.read
	switch {
	case w == nil:
		return
	case read.merge == nil:
		read.at.offset, _ = w.Unread(read.at.stream.Partition, read.at.offset)
	default:
		read.merge.pass(lp.loop, func(i int) uint64 {
			p := &read.merge.positions[i]
			first, _ := w.Unread(p.stream.Partition, p.first)
			return first
		})
	}
	w.Stop()
	delete(lp.loop.longPolls.keyWatches, lp)
}
