package client

import (
	"context"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
)

// ends is where a loop with [Group.UntilEnd] stops.
type ends struct {
	membership *membership
	all        map[topicPartition]uint64
	certain    bool                             // They are whole only for a member, which the next page shows.
	own        map[topicPartition]historyOffset // where the pages so far end in the member's partitions
	othersLeft bool                             // its own partitions were at their ends, but not all
}

// groupPartition is a row of a group's description. Unlike the committed offset, these mean the same on every server.
type groupPartition struct {
	topicPartition
	Next uint64 `json:"next_offset"`
	Lag  uint64
}

func (p groupPartition) committed() uint64 { return p.Next - p.Lag }

// describe returns the group's partitions in the member's topics.
func (m *membership) describe(ctx context.Context) ([]groupPartition, error) {
	q := m.address(Request{Query: url.Values{"whole_topics": {"1"}, "consistency": {"leader"}}}, "")
	var group struct {
		Partitions []groupPartition
		Truncated  bool
	}
	if err := m.client.DoJSON(ctx, q, &group); err != nil {
		return nil, explainOldServer(err)
	}
	if group.Truncated {
		return nil, fmt.Errorf("group %s has too many partitions for UntilEnd", m.group.Name)
	}
	unread := func(p groupPartition) bool { return !m.group.reads(p.Topic) }
	return slices.DeleteFunc(group.Partitions, unread), nil
}

func (g *Group) reads(topic string) bool {
	matches := func(glob string) bool {
		is, _ := path.Match(glob, topic) // The server has accepted the pattern.
		return is
	}
	globs := append(strings.Split(g.Pattern, ",-"), "*.dead")
	return (matches(globs[0]) && !slices.ContainsFunc(globs[1:], matches)) || slices.Contains(g.Topics, topic)
}

// find asks where the partitions end now, unless that is known.
func (e *ends) find(ctx context.Context) error {
	if e.certain {
		return nil
	}
	partitions, err := e.membership.describe(ctx)
	e.all = map[topicPartition]uint64{}
	for _, p := range partitions {
		e.all[p.topicPartition] = p.Next
	}
	return err
}

// wait is how long a poll may wait.
func (e *ends) wait() time.Duration {
	if e.othersLeft {
		return othersEvery
	}
	return 0
}

// reached notes where p ends, and reports whether that is the end in each of the member's partitions.
func (e *ends) reached(p *page) bool {
	e.certain = true
	if !p.continues {
		e.own = map[topicPartition]historyOffset{}
	}
	for _, partition := range p.Removed {
		delete(e.all, partition)
		delete(e.own, partition)
	}
	for _, end := range p.Partitions {
		e.own[end.topicPartition] = historyOffset{end.Next, end.History}
	}
	if !p.Truncated {
		return true
	}
	for partition, at := range e.own {
		if at.offset < e.all[partition] {
			return false
		}
	}
	return true
}

// checkOthers sets othersLeft. Their owner may have died, and the partitions would then come to this member.
//
// It returns where the member's pages end beyond the group's offsets. With all their messages committed, only deleted
// ones are there. No manual commit covers those, and the other members would wait for them.
func (e *ends) checkOthers(ctx context.Context) (gaps []partitionOffset, _ error) {
	e.othersLeft = false
	if !e.hasOthers() {
		return nil, nil
	}
	partitions, err := e.membership.describe(ctx)
	for _, p := range partitions {
		if end, own := e.own[p.topicPartition]; !own {
			e.othersLeft = e.othersLeft || (p.Lag > 0 && p.committed() < e.all[p.topicPartition])
		} else if end.offset > p.committed() {
			gaps = append(gaps, partitionOffset{p.Topic, p.Partition, end.offset, end.history})
		}
	}
	return gaps, err
}

func (e *ends) hasOthers() bool {
	for partition := range e.all {
		if _, own := e.own[partition]; !own {
			return true
		}
	}
	return false
}
