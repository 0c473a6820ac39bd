package client

import (
	"context"
	"errors"
	"slices"
)

// resetState is what a member needs to report each reset of a partition once. Unlike progress, it outlasts a join.
type resetState struct {
	committed historyOffset // the group's highest offset that the member knows of
	skippedTo uint64        // losses up to here are reported
	wentBack  bool          // that is reported, and no page has come since
}

func (m *member) resetStateIn(p topicPartition) *resetState {
	s := m.resets[p]
	if s == nil {
		s = new(resetState)
		m.resets[p] = s
	}
	return s
}

func (s *resetState) noteCommit(at historyOffset) {
	if at.offset > s.committed.offset {
		s.committed = at
	}
}

// report tells the program what is new in resets. The server repeats a loss until the group has committed beyond it.
func (m *member) report(resets ...OffsetReset) {
	for _, r := range resets {
		switch s := m.resetStateIn(topicPartition{r.Topic, r.Partition}); {
		case r.skips() && r.To > s.skippedTo:
			r.From, s.skippedTo = max(r.From, s.skippedTo), r.To
		case !r.skips() && !s.wentBack:
			*s = resetState{wentBack: true}
		default:
			continue
		}
		m.client.warn("group %s: %v", m.Name, r)
		if m.OnReset != nil {
			m.OnReset(r)
		}
	}
}

// noteResets reports a page's resets, and the partitions in which it begins below the group's offset. The server does
// not know of those: a member that has committed everything sends no position.
func (m *member) noteResets(ctx context.Context, p *pollResponse) error {
	firsts := map[topicPartition]uint64{}
	for i := range slices.Backward(p.Messages) {
		e := &p.Messages[i]
		firsts[topicPartition{e.Topic, e.Partition}] = e.Offset
	}
	for _, end := range p.Partitions {
		first, ok := firsts[end.topicPartition]
		if !ok {
			first = end.Next
		}
		s := m.resetStateIn(end.topicPartition)
		if first < s.committed.offset {
			r, err := m.whyBack(ctx, end.topicPartition, s.committed, first)
			if err != nil {
				return err
			}
			m.report(r)
		}
		if at := m.progress[end.topicPartition]; at != nil && first < at.committed {
			delete(m.progress, end.topicPartition)
		}
		s.wentBack = false
		s.noteCommit(historyOffset{end.Committed, end.History})
	}
	m.report(p.Resets...)
	return nil
}

// whyBack asks whether the log has gone back too, or only the group's offset.
func (m *member) whyBack(ctx context.Context, p topicPartition, from historyOffset, to uint64) (OffsetReset, error) {
	r, err := m.client.CheckOffset(ctx, p.Topic, Position{p.Partition, from.offset}, from.history)
	if r != nil {
		return *r, nil
	}
	if _, refused := errors.AsType[*Error](err); refused {
		err = nil
	}
	return OffsetReset{p.Topic, p.Partition, ResetRewound, from.offset, to}, err
}
