package client

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
)

// groupPartition is a row of a group's description. Unlike the committed offset, these mean the same on every server.
type groupPartition struct {
	topicPartition
	Next uint64 `json:"next_offset"`
	Lag  uint64
}

// describe returns the group's partitions in the member's topics.
func (m *member) describe(ctx context.Context) ([]groupPartition, error) {
	q := m.request("")
	q.Query = url.Values{"whole_topics": {"1"}, "consistency": {"leader"}}
	var group struct {
		Partitions []groupPartition
		Truncated  bool
	}
	if err := m.client.DoJSON(ctx, q, &group); err != nil {
		return nil, err
	}
	if group.Truncated {
		return nil, fmt.Errorf("group %s has too many partitions for UntilEnd", m.Name)
	}
	unread := func(p groupPartition) bool { return !slices.Contains(m.Topics, p.Topic) }
	return slices.DeleteFunc(group.Partitions, unread), nil
}

// findEnds returns where the partitions end now, unless that is known already or not needed.
func (m *member) findEnds(ctx context.Context) (map[topicPartition]uint64, error) {
	if !m.UntilEnd || m.ends != nil {
		return m.ends, nil
	}
	partitions, err := m.describe(ctx)
	ends := map[topicPartition]uint64{}
	for _, p := range partitions {
		ends[p.topicPartition] = p.Next
	}
	return ends, err
}

// reachesOwnEnds notes where p ends, and reports whether that is the end in each of the member's partitions.
func (m *member) reachesOwnEnds(p *page) bool {
	if !p.continues {
		m.own = make(map[topicPartition]historyOffset, len(p.Partitions))
	}
	for _, end := range p.Partitions {
		m.own[end.topicPartition] = historyOffset{end.Next, end.History}
	}
	if !p.Truncated {
		return true
	}
	for partition, at := range m.own {
		if at.offset < m.ends[partition] {
			return false
		}
	}
	return true
}

// stopWithOthers ends the loop once the partitions of other members are at their ends too. Their owner may have
// died, and they would then come to this member. One that has yet to commit does not wait, or two might wait for ever.
func (m *member) stopWithOthers(ctx context.Context) error {
	others := maps.Clone(m.ends)
	for own := range m.own {
		delete(others, own)
	}
	m.othersLeft = false
	if len(others) > 0 && len(m.uncommitted(func(at *progress) historyOffset { return at.yielded })) == 0 {
		partitions, err := m.describe(ctx)
		if err != nil {
			return err
		}
		m.othersLeft = slices.ContainsFunc(partitions, func(at groupPartition) bool {
			return at.Lag > 0 && at.Next-at.Lag < others[at.topicPartition]
		})
		if m.othersLeft {
			return m.commit(ctx, m.gapsLeft(partitions))
		}
	}
	m.stopped = true
	return nil
}

// gapsLeft lists where the member's pages end beyond the group's offsets. With all their messages committed, only
// deleted ones are there. No manual commit covers those, and the other members would wait for them.
func (m *member) gapsLeft(partitions []groupPartition) (list []partitionOffset) {
	committed := map[topicPartition]uint64{}
	for _, at := range partitions {
		committed[at.topicPartition] = at.Next - at.Lag
	}
	for own, end := range m.own {
		if end.offset > committed[own] {
			list = append(list, partitionOffset{own.Topic, own.Partition, end.offset, end.history})
		}
	}
	return list
}
