package client

import (
	"context"
	"slices"
	"time"
)

// addToBatch yields the open batch if r fills it. The page has so many more messages.
func (m *member) addToBatch(ctx context.Context, at *progress, r *Record, more int) error {
	if len(m.open) == 0 && m.wait > 0 {
		m.openedAt = time.Now()
	}
	if len(m.open) == cap(m.open) {
		m.open = slices.Grow(m.open, min(m.size-len(m.open), 1+more))
	}
	m.open = append(m.open, *r)
	if at.read.offset == at.yielded.offset {
		m.inOpen = append(m.inOpen, at)
	}
	m.advance(at, historyOffset{r.Offset + 1, r.History})
	if len(m.open) < m.size {
		return nil
	}
	return m.deliverBatch(ctx)
}

// deliverBatch yields the open batch, if there is one, once the commit of the one before is confirmed.
func (m *member) deliverBatch(ctx context.Context) error {
	batch, partitions := m.open, m.inOpen
	if len(batch) == 0 {
		return nil
	}
	m.background.await(ctx)
	if err := m.checkBeforeYield(ctx); err != nil {
		return err
	}
	m.open, m.inOpen = nil, partitions[:0] // The caller may keep the batch.
	for _, at := range partitions {
		at.yielded = at.read
	}
	if m.stopped = !m.yieldBatch(batch); m.stopped {
		return nil
	}
	for _, at := range partitions {
		at.handled = at.yielded
	}
	if m.CommitEachPage && m.lost == nil {
		return m.commitHandled(ctx)
	}
	m.commitSoon(partitions...)
	return m.lost
}
