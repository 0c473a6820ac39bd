package broker

import (
	"errors"
	"slices"
	"sort"
	"sync"

	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// forkOffsetsMax is how many offsets the broker remembers of its searches.
const forkOffsetsMax = 1 << 16

// Fork is the last frame that this log shares with another history. The zero value means that they share none.
type Fork struct {
	Index  uint64
	TimeMs uint64 // later frames of this log have a later time

	OrLater bool // they share this much for certain, and nothing shows how much more
}

// FindFork judges a history. It returns nil if this log has all of it, and otherwise where the two part. It reads no
// disk, and any goroutine may call it. A follower may merely be behind, so it returns ErrNotLeader instead of a fork.
// A leader must be certain that it leads, or have the refusal confirmed.
func (b *Broker) FindFork(r *Request, h History) (*Fork, error) {
	if h.IsZero() {
		return nil, nil
	}
	if r.Follower && h.index > b.Applied() { // The epoch that follows a restore may be among what it lacks.
		return nil, ErrNotLeader
	}
	list := b.loggedEpochs()
	isEpoch := func(e LogEpoch) bool { return e.ID == string(h.epoch[:]) }
	fork, diverged := h.forkIn(b.epochsWithOwn())
	switch {
	case !diverged:
		return nil, nil
	case slices.ContainsFunc(list.all[:len(list.all)-len(list.numbered)], isEpoch):
		return nil, nil // An older release has dropped where that epoch ends.
	case r.Follower:
		return nil, ErrNotLeader
	}
	return new(fork), nil
}

// HasLost is FindFork for a caller that does not care where the two part. Only on the leader is true certain.
func (b *Broker) HasLost(h History) bool {
	fork, _ := b.FindFork(&Request{}, h) // That request is no follower's, so there is no error.
	return fork != nil
}

// forkIn is FindFork for a log that has these epochs.
func (h History) forkIn(epochs []LogEpoch) (_ Fork, diverged bool) {
	last := len(epochs) - 1
	for i := last; i >= 0; i-- {
		if epochs[i].ID != string(h.epoch[:]) {
			continue
		}
		if i == last || h.index <= epochs[i+1].AfterIndex {
			return Fork{}, false
		}
		return epochs[i+1].Start(), true
	}
	return h.forkOfUnknownEpoch(epochs)
}

// forkOfUnknownEpoch is forkIn if the log lacks h's epoch.
//
// A restore begins a branch, so the epochs of the branch before it are one line, which the restore has cut. A directory
// that is copied back begins none. Then h's epoch may have followed any frame of its branch, because another copy may
// have been in use between.
func (h History) forkOfUnknownEpoch(epochs []LogEpoch) (_ Fork, diverged bool) {
	inBranch := func(e LogEpoch) bool { return e.Branch == string(h.branch[:]) }
	first := slices.IndexFunc(epochs, inBranch)
	if first < 0 {
		return Fork{}, true
	}
	began := &epochs[first]
	if first == 0 && h.beganMs < began.BeganMs { // The list has dropped the epoch, because it is old.
		return began.Start(), h.index > began.AfterIndex
	}
	next := first + 1
	for next < len(epochs) && inBranch(epochs[next]) {
		next++
	}
	if next < len(epochs) && epochs[next-1].BeganMs <= h.beganMs && h.index > epochs[next].AfterIndex {
		return epochs[next].Start(), true
	}
	if began.ID != began.Branch { // The list has dropped the branch's beginning.
		return Fork{OrLater: true}, true
	}
	return Fork{began.AfterIndex, began.AfterMs, true}, true
}

// Judge returns nil if a reader that has seen h may go on at an offset of p, and otherwise where it must go on instead.
// Its errors are those of FindFork and ForkOffset.
func (b *Broker) Judge(r *Request, p *engine.Partition, offset uint64, h History) (*problem.Reset, error) {
	t := b.Engine().TopicByID(p.Stream().Topic)
	if h.IsZero() || t == nil { // whoever goes on finds that the topic is gone
		return nil, nil
	}
	fork, err := b.FindFork(r, h)
	switch {
	case err != nil:
		return nil, err
	case h.topic > t.ID() && r.Follower: // it may be this node that still has the deleted one
		return nil, ErrNotLeader
	case h.topic != t.ID(), fork != nil && !fork.OrLater && fork.Index < t.Created(),
		h.index < t.Created(): // A repair has taken all of a topic that had this number.
		return new(b.NewReset(p.Stream(), problem.ReasonRecreated, offset, p.Floor())), nil
	case fork == nil:
		return nil, nil
	}
	end, err := b.ForkOffset(p, *fork)
	floor := p.Floor()
	certain := end > floor || floor == 0 || p.ChangedAt() <= fork.Index // or else the fork may lie below the floor
	if err != nil || (offset <= end && certain) {
		return nil, err
	}
	return new(b.NewReset(p.Stream(), problem.ReasonRestored, offset, max(end, floor))), nil
}

// ForkOffset returns where p ended at a fork, as far as its messages still show: never above the truth, unless the
// floor is. Any goroutine of the leader may call it. It returns a *Wait for as long as a search must read the disk.
// That ends with the error of SearchFork, if there is one, and the next call searches again.
func (b *Broker) ForkOffset(p *engine.Partition, at Fork) (uint64, error) {
	next, t := p.Next(), b.Engine().TopicByID(p.Stream().Topic)
	switch {
	case t == nil || p.ChangedAt() <= at.Index:
		return next, nil
	case p.Rocket() || at.Index < t.Created():
		return p.Floor(), nil
	}
	s := b.forks.searchOf(t, at)
	if end, found := s.end(p); found {
		return end, nil
	}
	return 0, &Wait{read: func(done func(error)) { s.await(b, t, p, at, done) }}
}

// ForkOffset is Broker.ForkOffset, and waits for the search.
func (c *Call) ForkOffset(p *engine.Partition, at Fork) (uint64, error) {
	return find(c, func() (uint64, error) { return c.broker.ForkOffset(p, at) })
}

// forkSearches are the recent searches. After a restore all readers of a topic ask the same.
type forkSearches struct {
	mu      sync.Mutex
	byTopic map[forkInTopic]*forkSearch
	offsets int
}

type forkInTopic struct {
	topic uint32
	at    Fork
}

// forkSearch finds where each partition of a topic ended at a fork.
type forkSearch struct {
	mu   sync.Mutex
	ends map[uint32]uint64 // by partition
	// For the jobs that run, by the partition that each searches, or nil for all. They hold no worker meanwhile.
	waiting map[*engine.Partition][]func(error)
}

func (f *forkSearches) searchOf(t *engine.Topic, at Fork) *forkSearch {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := forkInTopic{t.ID(), at}
	if s := f.byTopic[key]; s != nil {
		return s
	}
	if f.byTopic == nil || f.offsets >= forkOffsetsMax {
		f.byTopic, f.offsets = map[forkInTopic]*forkSearch{}, 0
	}
	const entry = 16 // what a search takes besides its offsets, in their size
	f.byTopic[key] = &forkSearch{ends: map[uint32]uint64{}, waiting: map[*engine.Partition][]func(error){}}
	f.offsets += entry + int(t.Partitions())
	return f.byTopic[key]
}

func (s *forkSearch) end(p *engine.Partition) (offset uint64, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offset, found = s.ends[p.Stream().Partition]
	return offset, found
}

// await calls done on a worker when the search for p has ended. It begins one unless one is running. That takes all
// partitions along, unless the topic has evicted: another's search may then need the tier store.
func (s *forkSearch) await(b *Broker, t *engine.Topic, p *engine.Partition, at Fork, done func(error)) {
	job, partitions := p, []*engine.Partition{p}
	if !b.Engine().Manifest(t.ID()).HasEvicted() {
		job, partitions = nil, Partitions(t)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[job] = append(s.waiting[job], done); len(s.waiting[job]) > 1 {
		return
	}
	b.readers.AddAnyway(func(w *eval.Worker) {
		err := s.run(b, w.Reader(), partitions, at)
		s.mu.Lock()
		waiting := s.waiting[job]
		delete(s.waiting, job)
		s.mu.Unlock()
		for _, done := range waiting {
			done(err)
		}
	})
}

func (s *forkSearch) run(b *Broker, r Reader, partitions []*engine.Partition, at Fork) error {
	for _, p := range partitions {
		if _, found := s.end(p); found {
			continue
		}
		end, err := b.SearchFork(r, p, at)
		if err != nil {
			return err
		}
		s.mu.Lock()
		s.ends[p.Stream().Partition] = end
		s.mu.Unlock()
	}
	return nil
}

// SearchFork is the search of ForkOffset, for one partition. It blocks. It fails if it needs evicted messages and
// cannot read them: their store or file may come back, so they are no reason to send a reader back.
func (b *Broker) SearchFork(r Reader, p *engine.Partition, at Fork) (uint64, error) {
	held := p.Stats()
	end := held.Next
	// A fork is mostly near the end, where messages are in memory. Damage there only makes the reader go back further.
	for back := uint64(1); p.ChangedAt() > at.Index; back *= 16 {
		from := held.Next - min(back, held.Next-held.Floor)
		var err error
		end, err = StoredRange{b, r, p.Stream(), from, held.Next}.OffsetForTime(at.TimeMs + 1)
		gone := errors.Is(err, problem.OffsetGone) || errors.Is(err, problem.UnknownTopic)
		if err != nil && !gone && b.IsEvicted(p.Stream(), end, held.Next) {
			return 0, ReadProblem(err)
		}
		if end > from || from == held.Floor {
			break
		}
	}
	return end, nil
}

// StoredRange searches a range of offsets by the times of their frames, like Kafka's LogAppendTime. It blocks.
type StoredRange struct {
	Broker         *Broker
	Reader         Reader
	Stream         record.Stream
	Earliest, Next uint64
}

// FirstMessageFrom skips the offsets that compaction or a repair has emptied. It returns Next if no message follows.
func (s StoredRange) FirstMessageFrom(offset uint64) (found, frameMs uint64, err error) {
	found = max(offset, s.Earliest)
	if found >= s.Next {
		return s.Next, 0, nil
	}
	seen := false
	_, err = s.Reader.Read(s.Stream, found, s.Next, true, func(sec record.Section) bool {
		if eval.IsGap(&sec) {
			found = min(max(found, sec.Base), s.Next)
			return true
		}
		seen, frameMs = sec.Base <= found, sec.FrameMs
		return false
	})
	if err == nil && !seen && found < s.Next {
		err = s.Broker.WhyMissing(s.Stream, found)
	}
	return found, frameMs, err
}

// OffsetForTime returns the offset from which on all messages were stored at a time or later. Beside an error, the
// offset may be too low.
func (s StoredRange) OffsetForTime(ms uint64) (offset uint64, err error) {
	s.Earliest = s.skipEvictedBefore(ms)
	n := sort.Search(int(s.Next-s.Earliest), func(i int) bool {
		if err != nil {
			return true
		}
		var found, frameMs uint64
		found, frameMs, err = s.FirstMessageFrom(s.Earliest + uint64(i))
		return err != nil || found == s.Next || frameMs >= ms
	})
	return s.Earliest + uint64(n), err
}

// skipEvictedBefore returns the local floor if the log shows that all below it were stored before a time, and else
// Earliest. So an answer among the local messages needs no tier store.
func (s StoredRange) skipEvictedBefore(ms uint64) uint64 {
	if s.Broker == nil || !s.Broker.IsEvicted(s.Stream, s.Earliest, s.Next) {
		return s.Earliest
	}
	local := s.Broker.Engine().LocalFloor(s.Stream)
	if found, frameMs, err := s.FirstMessageFrom(local); err == nil && found < s.Next && frameMs < ms {
		return local
	}
	if last, _ := findEvicted(s.Broker.Engine(), s.Reader, s.Stream, local-1); last != nil && last.StoredMs < ms {
		return min(local, s.Next)
	}
	return s.Earliest
}
