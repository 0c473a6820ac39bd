package broker

import (
	"hash/maphash"
	"sync"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
)

const (
	// groupReadsMax is how many reads are remembered at least. Twice as many take about 5 MB.
	groupReadsMax = 1 << 16

	// RestoreRemembered is how long after a restore a commit may still be of the messages that it took back.
	RestoreRemembered = 24 * time.Hour

	// refusalsLast is how long a group's commits are refused if it reads nothing here. It may be reading elsewhere.
	refusalsLast = 30 * time.Second
)

// groupReads remembers which topic each group has last read on this node, by the topic's name and the partition.
// That stands in for the history of a commit that names none.
type groupReads struct {
	seed          maphash.Seed
	most          int
	mu            sync.RWMutex
	recent, older map[uint64]groupRead // when recent is full, it replaces older
}

type groupRead struct {
	topic     uint32 // 0: none since this node started
	refusedMs uint64 // when a commit was first refused since; 0: none was
}

func (g *groupReads) keyOf(group []byte, t *engine.Topic, p *engine.Partition) uint64 {
	return 3*maphash.Bytes(g.seed, group) + maphash.String(g.seed, t.Name()) + uint64(p.Stream().Partition)
}

func (g *groupReads) get(key uint64) (read groupRead, recent bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if read, recent = g.recent[key]; !recent {
		read = g.older[key]
	}
	return read, recent
}

func (g *groupReads) set(key uint64, read groupRead) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.recent == nil || len(g.recent) >= g.most {
		g.older, g.recent = g.recent, map[uint64]groupRead{}
	}
	g.recent[key] = read
}

// NoteRead records that a group is given p's messages, or has been set to an offset there. Any goroutine may call it.
func (b *Broker) NoteRead(group []byte, p *engine.Partition) {
	t := b.Engine().TopicByID(p.Stream().Topic)
	if t == nil || len(group) == 0 {
		return
	}
	key, now := b.reads.keyOf(group, t, p), groupRead{topic: t.ID()}
	if read, recent := b.reads.get(key); !recent || read != now { // loops share it: write seldom
		b.reads.set(key, now)
	}
}

// Progress is how far a group says that it has come in a partition, in a commit or a poll.
type Progress struct {
	Group      []byte
	Partition  *engine.Partition
	Offset     uint64
	History    History // may be zero
	Generation *uint64 // nil: no member says so
}

// CheckProgress refuses an offset that was reached in another history, since the group would skip the messages that
// are below it now. Any goroutine of the leader may call it, and it may return a *Wait.
func (b *Broker) CheckProgress(r *Request, q Progress) error {
	reset, err := b.Judge(r, q.Partition, q.Offset, q.History)
	if q.History.IsZero() {
		reset, err = b.judgeByReads(q)
	}
	switch {
	case reset == nil:
		return err
	case q.Generation != nil: // Every library knows what to do after this one.
		return problem.Fenced.WithReset(*reset)
	}
	return problem.Diverged.WithReset(*reset)
}

// judgeByReads is Judge without a history.
func (b *Broker) judgeByReads(q Progress) (*problem.Reset, error) {
	p := q.Partition
	t := b.Engine().TopicByID(p.Stream().Topic)
	if t == nil || p.Rocket() || q.Offset <= p.Floor() {
		return nil, nil
	}
	key := b.reads.keyOf(q.Group, t, p)
	read, _ := b.reads.get(key)
	if read.topic == t.ID() {
		return nil, nil
	}
	reset := new(b.NewReset(p.Stream(), problem.ReasonRecreated, q.Offset, p.Floor()))
	if read.topic == 0 {
		fork := b.possibleFork(q)
		if fork == nil {
			return nil, nil
		}
		end, err := b.ForkOffset(p, *fork)
		if err != nil || q.Offset <= end {
			return nil, err
		}
		reset.Reason, reset.To = problem.ReasonRestored, max(end, p.Floor())
	}
	switch now := b.clock.now(); {
	case read.refusedMs == 0:
		b.reads.set(key, groupRead{read.topic, now})
		b.options.Logger.Warn("refused a group's offset, which may be of another history",
			"group", string(q.Group), "detail", reset.String())
	case now >= read.refusedMs+uint64(refusalsLast.Milliseconds()):
		b.NoteRead(q.Group, p)
		return nil, nil
	}
	return reset, nil
}

// possibleFork returns the latest point beyond which a group that has read nothing here can have come only in another
// history, or nil.
func (b *Broker) possibleFork(q Progress) *Fork {
	if restore := b.RestoreWithin(RestoreRemembered); restore != nil {
		return new(restore.Start())
	}
	own := b.epoch.Load()
	// A directory that was copied back looks like any other start. But a single node serves all of a member's polls.
	if own != nil && b.options.Cluster == nil && q.Generation != nil && *q.Generation <= own.AfterIndex {
		return new(own.Start())
	}
	return nil
}
