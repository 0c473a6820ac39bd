package client

import (
	"cmp"
	"slices"
	"sync"
)

type topicPartition struct {
	Topic     string
	Partition int
}

// partitionOffset is an entry in the body of a commit or a poll.
type partitionOffset struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Offset    uint64 `json:"offset"`
	History   string `json:"history,omitempty"`
}

// progress is how far a loop has come in each partition. Only the methods that say so are for other goroutines.
type progress struct {
	manual bool                 // only markDone finishes a record
	open   []*partitionProgress // with records that are read, and with which the loop's body has not returned yet

	mu         sync.Mutex
	partitions map[topicPartition]*partitionProgress
	pending    []*partitionProgress // with open, all that are read beyond their commit; nothing looks at the others
	unfinished int                  // of all partitions together
}

// partitionProgress has the offsets of the next message at each stage.
type partitionProgress struct {
	topicPartition
	read, yielded, done historyOffset
	committed           uint64
	isOpen, isPending   bool

	// Only manual progress has these.
	unfinished []unfinishedRecord // from the oldest that is not done
	awaited    uint64             // The program has accepted the records below, so a hand-over waits for them.
}

type unfinishedRecord struct {
	historyOffset
	done bool
}

// A stage is one of a partition's offsets.
type stage func(*partitionProgress) historyOffset

func stageRead(at *partitionProgress) historyOffset    { return at.read }
func stageYielded(at *partitionProgress) historyOffset { return at.yielded }
func stageDone(at *partitionProgress) historyOffset    { return at.done }

func newProgress(manual bool) *progress {
	return &progress{manual: manual, partitions: map[topicPartition]*partitionProgress{}}
}

func (p *progress) in(partition topicPartition) *partitionProgress {
	at := p.partitions[partition]
	if at == nil {
		at = &partitionProgress{topicPartition: partition}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.partitions[partition] = at
	}
	return at
}

// read notes a record that is about to be yielded, alone or in a batch.
func (p *progress) read(at *partitionProgress, offset uint64, history string) {
	if !at.isOpen {
		at.isOpen, p.open = true, append(p.open, at)
	}
	if !p.manual {
		at.read = historyOffset{offset + 1, history} // Only markDone would look at it on another goroutine.
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at.read = historyOffset{offset + 1, history}
	at.unfinished = append(at.unfinished, unfinishedRecord{historyOffset: historyOffset{offset, history}})
	p.unfinished++
	p.enlist(at)
}

// yield notes that the program gets all that is read.
func (p *progress) yield() {
	for _, at := range p.open {
		at.yielded = at.read
	}
}

// accept notes that the loop's body has returned, and asks for more.
func (p *progress) accept() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range p.open {
		at.isOpen, at.awaited = false, at.read.offset
		p.catchUp(at)
	}
	p.open = p.open[:0]
}

// skip counts the deleted messages up to next as read. They are done with the record before them.
func (p *progress) skip(at *partitionProgress, next historyOffset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at.read = next
	if !at.isOpen {
		at.yielded = next
		p.catchUp(at)
	}
}

// catchUp counts all that is read as done, unless a record is unfinished.
func (p *progress) catchUp(at *partitionProgress) {
	if len(at.unfinished) == 0 {
		at.done = at.read
		p.enlist(at)
	}
}

func (p *progress) enlist(at *partitionProgress) {
	if !at.isPending {
		at.isPending, p.pending = true, append(p.pending, at)
	}
}

// markDone is for any goroutine. It ignores a record that is not unfinished, such as one from before a restore.
func (p *progress) markDone(r *Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := p.partitions[topicPartition{r.Topic, r.Partition}]
	if at == nil {
		return
	}
	byOffset := func(u unfinishedRecord, offset uint64) int { return cmp.Compare(u.offset, offset) }
	i, found := slices.BinarySearchFunc(at.unfinished, r.Offset, byOffset)
	if !found || at.unfinished[i].history != r.History {
		return
	}
	at.unfinished[i].done = true
	for len(at.unfinished) > 0 && at.unfinished[0].done {
		at.done = historyOffset{at.unfinished[0].offset + 1, at.unfinished[0].history}
		at.unfinished = at.unfinished[1:]
		p.unfinished--
	}
	p.catchUp(at)
}

// hasRoom reports whether so many more records stay within a bound. With none unfinished, any number does.
func (p *progress) hasRoom(records, bound int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unfinished == 0 || p.unfinished+records <= bound
}

// skipFinished returns the list from the first partition on that has a record to wait for.
func (p *progress) skipFinished(list []topicPartition) []topicPartition {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, partition := range list {
		if at := p.partitions[partition]; at != nil && len(at.unfinished) > 0 && at.unfinished[0].offset < at.awaited {
			return list[i:]
		}
	}
	return nil
}

// abandon ends the wait for the records that some partitions have now.
func (p *progress) abandon(list []topicPartition) {
	for _, partition := range list {
		p.in(partition).awaited = 0
	}
}

// held lists the partitions that may have unfinished records.
func (p *progress) held() (list []topicPartition) {
	for _, o := range p.beyondCommit(stageYielded) {
		list = append(list, topicPartition{o.Topic, o.Partition})
	}
	return list
}

// finished lists what is done and not committed. It is for any goroutine.
func (p *progress) finished() []partitionOffset { return p.uncommitted(stageDone, nil) }

// beyondCommit is like finished for an earlier stage.
func (p *progress) beyondCommit(s stage) []partitionOffset { return p.uncommitted(s, p.open) }

func (p *progress) uncommitted(s stage, open []*partitionProgress) (list []partitionOffset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range open {
		p.enlist(at)
	}
	p.pending = slices.DeleteFunc(p.pending, func(at *partitionProgress) bool {
		known := p.partitions[at.topicPartition] == at
		if next := s(at); known && next.offset > at.committed {
			list = append(list, partitionOffset{at.Topic, at.Partition, next.offset, next.history})
		}
		at.isPending = known && (at.done.offset > at.committed || len(at.unfinished) > 0)
		return !at.isPending
	})
	return list
}

// noteCommit is for any goroutine.
func (p *progress) noteCommit(partition topicPartition, offset uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := p.partitions[partition]; at != nil {
		at.committed = max(at.committed, offset)
	}
}

// forget drops the partitions that match, and returns those in which more was yielded than committed.
func (p *progress) forget(matches func(*partitionProgress) bool) (repeats map[topicPartition]uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	repeats = map[topicPartition]uint64{}
	for partition, at := range p.partitions {
		if !matches(at) {
			continue
		}
		if at.yielded.offset > at.committed {
			repeats[partition] = at.yielded.offset
		}
		p.unfinished -= len(at.unfinished)
		delete(p.partitions, partition)
	}
	return repeats
}

func everyPartition(*partitionProgress) bool { return true }
