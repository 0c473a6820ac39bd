package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// progress is how far a member has come in one partition. Each offset is that of the next message.
type progress struct {
	read      historyOffset // into a batch
	yielded   historyOffset
	handled   historyOffset // the loop has asked for more
	committed uint64
}

// partitionOffset is an entry in the body of a commit or a poll.
type partitionOffset struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Offset    uint64 `json:"offset"`
	History   string `json:"history,omitempty"`
}

func (m *member) progressIn(p topicPartition) *progress {
	at := m.progress[p]
	if at == nil {
		at = new(progress)
		m.progress[p] = at
	}
	return at
}

// uncommitted lists one of the offsets of each partition, where that is beyond the commit.
func (m *member) uncommitted(stage func(*progress) historyOffset) (list []partitionOffset) {
	for p, at := range m.progress {
		if next := stage(at); next.offset > at.committed {
			list = append(list, partitionOffset{p.Topic, p.Partition, next.offset, next.history})
		}
	}
	return list
}

// forget drops the offsets of partitions, and reports whether some that were yielded were not committed.
func (m *member) forget(partitions []topicPartition) (repeats bool) {
	for _, p := range partitions {
		at := m.progressIn(p)
		repeats = repeats || at.yielded.offset > at.committed
		delete(m.progress, p)
	}
	m.forgotten = m.forgotten || (repeats && m.ManualCommit && m.lost == nil)
	return repeats
}

// skipGaps counts deleted messages after the last one of a page as handled, or the group would seem to lag for ever.
func (m *member) skipGaps(p *pollResponse) {
	for _, end := range p.Partitions {
		at := m.progressIn(end.topicPartition)
		at.committed = max(at.committed, end.Committed)
		if !m.ManualCommit && at.handled.offset == at.read.offset {
			at.read = historyOffset{end.Next, end.History}
			at.yielded = at.read
			at.handled = at.read
		}
	}
}

// commitFirstOffsets commits the offset of the first message of each topic. In one that has appeared since the join,
// the group has no offset, so if the caller failed at that message, the Start of its next run would skip it.
func (m *member) commitFirstOffsets(ctx context.Context, p *pollResponse, histories map[topicPartition]string) error {
	if m.Start == (Start{}) {
		return nil
	}
	for i := range p.Messages {
		if e := &p.Messages[i]; !slices.Contains(m.topicsWithOffset, e.Topic) {
			first := partitionOffset{e.Topic, e.Partition, e.Offset, histories[topicPartition{e.Topic, e.Partition}]}
			if err := m.commit(ctx, []partitionOffset{first}); err != nil {
				return err
			}
			m.topicsWithOffset = append(m.topicsWithOffset, e.Topic)
		}
	}
	return nil
}

// commitHandled is the automatic commit.
func (m *member) commitHandled(ctx context.Context) error {
	if m.ManualCommit || m.lost != nil {
		return nil
	}
	err := m.commit(ctx, m.uncommitted(func(at *progress) historyOffset { return at.handled }))
	if err != nil { // The end of the loop is not to spend as long on it again.
		for _, at := range m.progress {
			at.handled = historyOffset{}
		}
	}
	return err
}

// commitYielded is the caller's commit.
func (m *member) commitYielded(ctx context.Context) error {
	err := m.lost
	if err == nil {
		err = m.commit(ctx, m.uncommitted(func(at *progress) historyOffset { return at.yielded }))
	}
	switch {
	case lostPartitions(err):
		m.lost, m.forgotten = err, false
		if !errors.Is(err, ErrFenced) {
			return fmt.Errorf("%w: %w", ErrFenced, err)
		}
	case err == nil && m.forgotten:
		m.forgotten = false
		return fmt.Errorf("%w: some messages were not committed before their partitions moved", ErrFenced)
	}
	return err
}

func (m *member) commit(ctx context.Context, offsets []partitionOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	ctx, cancel := outlast(ctx, cleanupTimeout)
	defer cancel()
	body := object{"offsets": offsets}
	if m.joined { // After the loop only histories are checked. No commit moves back what another has committed.
		body["member"], body["generation"] = m.Member, m.generation
	}
	switch err := m.client.post(ctx, m.request("/commit"), body, nil); {
	case err != nil && ctx.Err() != nil: // This must not pass for the quiet end that the caller has asked for.
		return fmt.Errorf("the last commit was not confirmed within %v; %w", cleanupTimeout, ErrUncertain)
	case err != nil:
		m.report(resetsOf(err)...)
		return err
	}
	for _, o := range offsets {
		p := topicPartition{o.Topic, o.Partition}
		m.progressIn(p).committed = o.Offset
		m.resetStateIn(p).noteCommit(historyOffset{o.Offset, o.History})
	}
	return nil
}

// finish commits what was handled when the loop ends with err, and returns the loop's last error.
func (m *member) finish(ctx context.Context, err error) error {
	cancelled := err != nil && errors.Is(err, ctx.Err())
	if err != nil && !cancelled { // The time for retries may be used up, so the commit gets only what a stop would.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel()
	}
	switch failure := m.commitHandled(ctx); {
	case failure == nil:
	case cancelled && !lostPartitions(failure):
		return failure
	default:
		m.client.warn("group %s: the last commit has failed, so messages may be repeated: %w", m.Name, failure)
	}
	return err
}

// outlast returns a context that ends d after ctx, or d from now if ctx has ended already.
func outlast(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(d, cancel) })
	return later, func() {
		stop()
		cancel()
	}
}
