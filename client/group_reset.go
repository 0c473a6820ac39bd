package client

import (
	"context"
	"errors"
	"slices"
)

// resetState is what a member needs to report each reset of a partition once. Unlike progress, it outlasts a join.
type resetState struct {
	committed historyOffset // the group's highest offset that the member knows of
	read      historyOffset // the end of the last page
	rejoined  bool          // since that page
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

// noteResets reports those that a page names or shows.
func (m *member) noteResets(ctx context.Context, p *page) error {
	m.noteCommits(m.background.takeConfirmed())
	if !p.continues { // A series only goes forward.
		if err := m.checkBeginnings(ctx, p); err != nil {
			return err
		}
	}
	for _, end := range p.Partitions {
		s := m.resetStateIn(end.topicPartition)
		s.read = historyOffset{end.Next, end.History}
		s.rejoined, s.wentBack = false, false
		s.noteCommit(historyOffset{end.Committed, end.History})
	}
	m.report(p.Resets...)
	return nil
}

// checkBeginnings also drops the member's progress where p begins below its commit.
func (m *member) checkBeginnings(ctx context.Context, p *page) error {
	firsts := map[topicPartition]uint64{}
	for _, run := range slices.Backward(p.runs) {
		firsts[run.topicPartition] = run.first
	}
	for _, end := range p.Partitions {
		first, ok := firsts[end.topicPartition]
		if !ok {
			first = end.Next
		}
		if err := m.checkBeginning(ctx, end.topicPartition, first); err != nil {
			return err
		}
		if at := m.progress[end.topicPartition]; at != nil && first < at.committed {
			delete(m.progress, end.topicPartition)
		}
	}
	return nil
}

// checkBeginning reports a page that begins below the group's offset, or below a lost offset of an earlier membership.
// The server cannot: it hears of no position if all is committed, and judges none of a member that it does not know.
func (m *member) checkBeginning(ctx context.Context, p topicPartition, first uint64) error {
	s := m.resetStateIn(p)
	was := s.committed
	if s.rejoined && s.read.offset > was.offset {
		was = s.read
	}
	if first >= was.offset {
		return nil
	}
	r, err := m.client.CheckOffset(ctx, p.Topic, Position{p.Partition, was.offset}, was.history)
	switch _, refused := errors.AsType[*Error](err); {
	case err != nil && !refused:
		return err
	case r != nil:
		m.report(*r)
	case first < s.committed.offset:
		m.report(OffsetReset{p.Topic, p.Partition, ResetRewound, s.committed.offset, first})
	}
	return nil
}
