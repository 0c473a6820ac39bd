package plain

import "ayder/engine"

// evictedPart is what a partition has only in the tier store.
type evictedPart struct {
	EvictedBytes uint64 `json:"evicted_bytes,omitempty"`
	LocalOffset  uint64 `json:"local_offset,omitempty"`
}

// evictedParts visits only the partitions that have one, so other topics are described without waiting for a loop.
func (r *Request) evictedParts(topics ...*engine.Topic) (map[*engine.Partition]evictedPart, error) {
	var partitions []*engine.Partition
	for _, t := range topics {
		for i := range t.Partitions() {
			if p := t.Partition(i); p.FirstLocal() > p.Floor() {
				partitions = append(partitions, p)
			}
		}
	}
	if partitions == nil {
		return nil, nil
	}
	parts := make(map[*engine.Partition]evictedPart, len(partitions))
	err := r.Visit(partitions, func(p *engine.Partition) {
		parts[p] = evictedPart{p.Bytes() - p.LocalBytes(), p.FirstLocal()}
	})
	return parts, err
}

func (r *Request) addEvictedBytes(page []*topicSummary) error {
	e := r.Server.Broker.Engine()
	var topics []*engine.Topic
	byID := map[uint32]*topicSummary{}
	for _, sum := range page {
		if t := e.TopicByID(sum.ID); t != nil && e.Manifest(sum.ID).HasEvicted() {
			topics, byID[sum.ID] = append(topics, t), sum
		}
	}
	parts, err := r.evictedParts(topics...)
	for p, part := range parts {
		byID[p.Stream().Topic].Evicted += part.EvictedBytes
	}
	return err
}
