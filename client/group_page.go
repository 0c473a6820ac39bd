package client

import (
	"context"
	"maps"
	"slices"
	"time"
)

// handlePage polls once, and yields the batches that are due.
func (m *member) handlePage(ctx context.Context) error {
	ends, err := m.findEnds(ctx)
	if err != nil {
		return err
	}
	p, err := m.poll(ctx)
	if err != nil || p == nil {
		return err
	}
	if err := m.noteResets(ctx, p); err != nil {
		return err
	}
	m.ends = ends // They are whole only if it was a member then, which the poll has shown.
	if err := m.enterGeneration(ctx, p.Generation); err != nil {
		return err
	}
	if len(p.Revoked) > 0 { // The next poll has these messages too, and the new owner need not wait for them.
		m.series.end()
		return m.releaseRevoked(ctx, p.Revoked)
	}
	atEnd := m.UntilEnd && m.reachesOwnEnds(p)
	if !atEnd {
		m.fetchAhead(ctx, p)
	}
	if err := m.commitFirstOffsets(ctx, p); err != nil {
		return err
	}
	if err := m.takeMessages(ctx, p); err != nil || m.stopped {
		return err
	}
	return m.finishPage(ctx, p, atEnd && p.left() == 0)
}

// enterGeneration first commits what was handled, so that the generation never changes under a background commit.
func (m *member) enterGeneration(ctx context.Context, generation uint64) error {
	if generation == m.generation {
		return nil
	}
	if err := m.commitHandled(ctx); err != nil {
		return err
	}
	m.generation = generation
	// A partition may now be another of the same name.
	maps.DeleteFunc(m.progress, func(_ topicPartition, at *progress) bool { return at.read.offset <= at.committed })
	m.topicsWithOffset = nil
	for held := range m.progress { // commitFirstOffsets would commit what it holds.
		m.topicsWithOffset = append(m.topicsWithOffset, held.Topic)
	}
	return nil
}

// takeMessages yields those of p, or moves them into batches. Once the group has changed it leaves the rest, because
// another member may be waiting for a partition.
func (m *member) takeMessages(ctx context.Context, p *page) error {
	for _, run := range p.runs {
		at := m.progressIn(run.topicPartition)
		r := Record{Topic: run.Topic, Position: Position{Partition: run.Partition}, History: run.history}
		for range run.count {
			err := p.take(&r)
			switch {
			case err != nil:
			case m.yieldRecord != nil:
				err = m.deliverRecord(ctx, at, &r)
			default:
				err = m.addToBatch(ctx, at, &r, p.left())
			}
			if err != nil || m.stopped {
				return err
			}
			if m.heartbeats.hasGenerationAfter(m.generation) {
				m.series.end()
				return nil
			}
		}
	}
	return nil
}

func (m *member) deliverRecord(ctx context.Context, at *progress, r *Record) error {
	if err := m.checkBeforeYield(ctx); err != nil {
		return err
	}
	next := historyOffset{r.Offset + 1, r.History}
	m.advance(at, next)
	at.yielded = next
	if m.stopped = !m.yieldRecord(*r); m.stopped {
		return nil
	}
	at.handled = next
	if m.background.failedInOutage() { // That was while the program worked, and the server may be back.
		return m.commitHandled(ctx)
	}
	m.commitSoon(at)
	return m.lost
}

func (m *member) checkBeforeYield(ctx context.Context) error {
	if err := m.backgroundFailure(); err != nil {
		return err
	}
	return m.confirmSession(ctx)
}

// finishPage yields the open batch if it is due, and commits if that cannot be left to the background.
func (m *member) finishPage(ctx context.Context, p *page, atEnd bool) error {
	if atEnd || time.Since(m.openedAt) >= m.wait {
		if err := m.deliverBatch(ctx); err != nil || m.stopped {
			return err
		}
	}
	if p.left() == 0 {
		m.skipGaps(p)
	}
	if m.commitsInBackground() && !atEnd {
		return nil
	}
	if err := m.commitHandled(ctx); err != nil || !atEnd {
		return err
	}
	return m.stopWithOthers(ctx)
}

// releaseRevoked finishes with the partitions that the next poll gives up.
func (m *member) releaseRevoked(ctx context.Context, revoked []topicPartition) error {
	if err := m.deliverBatch(ctx); err != nil || m.stopped {
		return err
	}
	if err := m.commitHandled(ctx); err != nil {
		return err
	}
	m.learnCommits(ctx, revoked)
	if m.forget(revoked) {
		m.client.warn("group %s: partitions go to another member, which will repeat what was not committed", m.Name)
	}
	return nil
}

// learnCommits asks for the group's offsets if partitions seem to have messages that were not committed. The program
// may have used [CommitOp], which a series shows only with the partition's next message. If the request fails, those
// messages count as not committed.
func (m *member) learnCommits(ctx context.Context, of []topicPartition) {
	uncommitted := func(p topicPartition) bool {
		at := m.progress[p]
		return at != nil && at.yielded.offset > at.committed
	}
	if !slices.ContainsFunc(of, uncommitted) {
		return
	}
	partitions, _ := m.describe(ctx)
	for _, p := range partitions {
		if at := m.progress[p.topicPartition]; at != nil {
			at.committed = max(at.committed, min(at.yielded.offset, p.Next-p.Lag))
		}
	}
}
