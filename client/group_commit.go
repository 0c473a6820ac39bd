package client

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"
)

func (m *member) commitsInBackground() bool { return !m.ManualCommit && !m.CommitEachPage }

// prepareBackground sets how the committer works. A batch's commit is waited for, so it is sent at once.
func (m *member) prepareBackground(ctx context.Context) {
	m.background.ctx = context.WithoutCancel(ctx)
	if m.yieldBatch != nil {
		m.background.send = func(ctx context.Context, offsets []partitionOffset) error {
			return m.sendCommit(ctx, offsets, nil)
		}
	} else {
		m.background.send, m.background.delay = m.sendLingering, commitDelay
	}
}

// commitSoon leaves what was handled in some partitions to the committer, if the member uses that.
func (m *member) commitSoon(partitions ...*progress) {
	if m.commitsInBackground() && m.lost == nil {
		m.background.add(partitions)
	}
}

// stopBackground is for a loop that is about to commit by itself, or to drop its offsets. The committer's failure, if
// it had one, is then of no account: the loop's commit covers the same offsets.
func (m *member) stopBackground() {
	_ = m.background.stop()
	m.noteCommits(m.background.takeConfirmed())
}

// backgroundFailure returns the error of a background commit, once.
func (m *member) backgroundFailure() error {
	if !m.background.failed.Load() {
		return nil
	}
	err := m.background.stop()
	m.noteCommits(m.background.takeConfirmed())
	for _, r := range resetsOf(err) {
		if !r.skips() { // The loop has gone on since the commit was sent.
			r.From = max(r.From, m.progressIn(topicPartition{r.Topic, r.Partition}).yielded.offset)
		}
		m.report(r)
	}
	m.giveUpHandled()
	return err
}

// giveUpHandled follows a commit that has failed. The end of the loop is not to spend as long on it again.
func (m *member) giveUpHandled() {
	for _, at := range m.progress {
		at.handled = historyOffset{}
	}
}

// commitFirstOffsets commits the offset of the first message of each topic. In one that has appeared since the join,
// the group has no offset, so if the caller failed at that message, the Start of its next run would skip it.
func (m *member) commitFirstOffsets(ctx context.Context, p *page) error {
	if m.Start == (Start{}) {
		return nil
	}
	for _, run := range p.runs {
		if !slices.Contains(m.topicsWithOffset, run.Topic) {
			if err := m.commit(ctx, []partitionOffset{{run.Topic, run.Partition, run.first, run.history}}); err != nil {
				return err
			}
			m.topicsWithOffset = append(m.topicsWithOffset, run.Topic)
		}
	}
	return nil
}

// commitHandled is the automatic commit that the loop waits for.
func (m *member) commitHandled(ctx context.Context) error {
	m.stopBackground()
	if m.ManualCommit || m.lost != nil {
		return nil
	}
	err := m.commit(ctx, m.uncommitted(func(at *progress) historyOffset { return at.handled }))
	if err != nil {
		m.giveUpHandled()
	}
	return err
}

// commitYielded is the caller's commit.
func (m *member) commitYielded(ctx context.Context) error {
	m.stopBackground()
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
	case err != nil && m.joined: // What was handled is still the loop's to commit.
		m.commitSoon(m.unconfirmed...)
	}
	return err
}

func (m *member) commit(ctx context.Context, offsets []partitionOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	ctx, cancel := outlast(ctx, cleanupTimeout)
	defer cancel()
	switch err := m.sendCommit(ctx, offsets, nil); {
	case err != nil && ctx.Err() != nil: // This must not pass for the quiet end that the caller has asked for.
		return fmt.Errorf("the last commit was not confirmed within %v; %w", cleanupTimeout, ErrUncertain)
	case len(resetsOf(err)) > 0:
		m.stopBackground() // A commit that it has made came before these resets.
		m.report(resetsOf(err)...)
		return err
	case err != nil:
		return err
	}
	m.noteCommits(offsets)
	return nil
}

// sendLingering makes a commit that nobody waits for, so the server may let it share another's write.
func (m *member) sendLingering(ctx context.Context, offsets []partitionOffset) error {
	if mayTryAgain(m.lingerRefusedAt) {
		err := m.sendCommit(ctx, offsets, url.Values{"linger_ms": {millis(commitLinger)}})
		if !errors.Is(err, errUnknownParameter) {
			return err
		}
		m.lingerRefusedAt = time.Now()
	}
	return m.sendCommit(ctx, offsets, nil)
}

func (m *member) sendCommit(ctx context.Context, offsets []partitionOffset, query url.Values) error {
	body := object{"offsets": offsets}
	if m.joined { // After the loop only histories are checked. No commit moves back what another has committed.
		body["member"], body["generation"] = m.Member, m.generation
	}
	q := m.request("/commit")
	q.Query = query
	if query.Has("linger_ms") {
		q.Wait = commitLinger
	}
	return m.client.post(ctx, q, body, nil)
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
