package client

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// resets reports each reset once. Unlike progress, it outlasts a join.
type resets struct {
	client *Client
	tell   func(OffsetReset)

	mu         sync.Mutex // The committer notes its commits in the background.
	partitions map[topicPartition]resetState
	joins      int
}

type resetState struct {
	committed historyOffset // the group's highest offset that the member knows of
	read      historyOffset // the end of the last page
	joins     int           // until that page
	skippedTo uint64        // losses up to here are reported
	wentBack  bool          // that is reported, and no page has come since
}

func newResets(c *Client, tell func(OffsetReset)) *resets {
	return &resets{client: c, tell: tell, partitions: map[topicPartition]resetState{}}
}

// update returns the state after a change.
func (r *resets) update(p topicPartition, change func(*resetState)) resetState {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.partitions[p]
	change(&s)
	r.partitions[p] = s
	return s
}

// knows reports whether a page has had a partition of that name.
func (r *resets) knows(p topicPartition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.partitions[p]
	return known
}

func (r *resets) noteJoin() { r.joins++ }

func (r *resets) noteCommit(p topicPartition, at historyOffset) {
	r.update(p, func(s *resetState) {
		if at.offset > s.committed.offset {
			s.committed = at
		}
	})
}

// notePage is told where a page ends in a partition.
func (r *resets) notePage(p topicPartition, end historyOffset) {
	r.update(p, func(s *resetState) {
		s.read, s.joins = end, r.joins
		s.wentBack = false
	})
}

// report tells the program what is new in a list. The server repeats a loss until the group has committed beyond it.
func (r *resets) report(list ...OffsetReset) {
	for _, reset := range list {
		isNew := true
		r.update(topicPartition{reset.Topic, reset.Partition}, func(s *resetState) {
			switch {
			case reset.skips() && reset.To > s.skippedTo:
				reset.From, s.skippedTo = max(reset.From, s.skippedTo), reset.To
			case !reset.skips() && !s.wentBack:
				*s = resetState{wentBack: true}
			default:
				isNew = false
			}
		})
		if isNew {
			r.tell(reset)
		}
	}
}

// reportIn reports the resets of a refusal. If that is of a commit, the loop may have gone on since it was sent.
func (r *resets) reportIn(refusal error, p *progress) {
	for _, reset := range resetsOf(refusal) {
		if !reset.skips() {
			reset.From = max(reset.From, p.in(topicPartition{reset.Topic, reset.Partition}).yielded.offset)
		}
		r.report(reset)
	}
}

// checkBeginning reports a page that begins below the group's offset, or below a lost offset of an earlier membership.
// The server cannot: it hears of no position if all is committed, and judges none of a member that it does not know.
func (r *resets) checkBeginning(ctx context.Context, p topicPartition, first uint64) error {
	s := r.update(p, func(*resetState) {})
	was := s.committed
	if s.joins < r.joins && s.read.offset > was.offset {
		was = s.read
	}
	if first >= was.offset {
		return nil
	}
	reset, err := r.client.CheckOffset(ctx, p.Topic, Position{p.Partition, was.offset}, was.history)
	switch _, refused := errors.AsType[*Error](err); {
	case err != nil && !refused:
		return err
	case reset != nil:
		r.report(*reset)
	case first < s.committed.offset:
		r.report(OffsetReset{p.Topic, p.Partition, ResetRewound, s.committed.offset, first})
	}
	return nil
}

// reportPage reports the resets that a member's page names or shows. Where the page begins below what the member
// has read or committed, that is forgotten.
func (r *resets) reportPage(ctx context.Context, p *page, of *progress) error {
	begins := func(end partitionEnd) bool { return !p.continues || end.Added } // A series only goes forward.
	if slices.ContainsFunc(p.Partitions, begins) {
		firsts := map[topicPartition]uint64{}
		for _, end := range p.Partitions {
			if begins(end) {
				firsts[end.topicPartition] = end.Next
			}
		}
		for _, run := range slices.Backward(p.runs) {
			if _, listed := firsts[run.topicPartition]; listed {
				firsts[run.topicPartition] = run.first
			}
		}
		for _, end := range p.Partitions {
			if !begins(end) {
				continue
			}
			if err := r.checkBeginning(ctx, end.topicPartition, firsts[end.topicPartition]); err != nil {
				return err
			}
		}
		of.forget(func(at *partitionProgress) bool {
			first, listed := firsts[at.topicPartition]
			return listed && first < max(at.committed, at.read.offset)
		})
	}
	for _, end := range p.Partitions {
		r.notePage(end.topicPartition, historyOffset{end.Next, end.History})
		r.noteCommit(end.topicPartition, historyOffset{end.Committed, end.History})
	}
	r.report(p.Resets...)
	return nil
}
