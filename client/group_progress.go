package client

import "slices"

// progress is how far a member has come in one partition. Each offset is that of the next message.
type progress struct {
	topicPartition
	read      historyOffset // into a batch
	yielded   historyOffset
	handled   historyOffset // the loop has asked for more
	committed uint64
	listed    bool // in the member's unconfirmed

	due historyOffset // for the next background commit, or zero; under the committer's lock
}

// partitionOffset is an entry in the body of a commit or a poll.
type partitionOffset struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Offset    uint64 `json:"offset"`
	History   string `json:"history,omitempty"`
}

func (at *progress) entry(next historyOffset) partitionOffset {
	return partitionOffset{at.Topic, at.Partition, next.offset, next.history}
}

func (m *member) progressIn(p topicPartition) *progress {
	at := m.progress[p]
	if at == nil {
		at = &progress{topicPartition: p}
		m.progress[p] = at
	}
	return at
}

// advance notes how far a partition is read.
func (m *member) advance(at *progress, read historyOffset) {
	at.read = read
	if !at.listed {
		at.listed = true
		m.unconfirmed = append(m.unconfirmed, at)
	}
}

// uncommitted lists one of the offsets of each partition, where that is beyond the commit.
func (m *member) uncommitted(stage func(*progress) historyOffset) (list []partitionOffset) {
	m.unconfirmed = slices.DeleteFunc(m.unconfirmed, func(at *progress) bool {
		at.listed = at.read.offset > at.committed && m.progress[at.topicPartition] == at
		return !at.listed
	})
	for _, at := range m.unconfirmed {
		if next := stage(at); next.offset > at.committed {
			list = append(list, at.entry(next))
		}
	}
	return list
}

func (m *member) noteCommits(offsets []partitionOffset) {
	for _, o := range offsets {
		p := topicPartition{o.Topic, o.Partition}
		at := m.progressIn(p)
		at.committed = max(at.committed, o.Offset)
		m.resetStateIn(p).noteCommit(historyOffset{o.Offset, o.History})
	}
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

// skipGaps counts deleted messages after the last one of a page as read, or the group would seem to lag for ever. They
// are handled with that message.
func (m *member) skipGaps(p *page) {
	for _, end := range p.Partitions {
		at := m.progressIn(end.topicPartition)
		at.committed = max(at.committed, end.Committed)
		if m.ManualCommit || end.Next == at.read.offset {
			continue
		}
		allHandled := at.handled.offset == at.read.offset
		m.advance(at, historyOffset{end.Next, end.History})
		if allHandled {
			at.yielded, at.handled = at.read, at.read
			m.commitSoon(at)
		}
	}
}
