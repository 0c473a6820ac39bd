package broker

import (
	"ayder/aof"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	// RemoteWaitsMax is how many reads may wait for the tier store at a time.
	RemoteWaitsMax = 512

	// standInsMax has room for the jobs whose wait is over.
	standInsMax = 2 * RemoteWaitsMax
)

// Remote has the messages below the local floors. Any goroutine may use it. Its errors are problem.TierUnavailable and
// problem.Damaged.
type Remote interface {
	// Read visits the messages of a range and no others, until visit returns false. It skips those that are deleted
	// or in a repair's gap; any other that it lacks is an error. It may cut the log's sections anywhere. It blocks
	// for as long as bytes arrive from the store.
	Read(q RemoteRead, visit func(record.Section) bool) error
	// Prefetch is the Broker's.
	Prefetch(s record.Stream, offset uint64, done func()) (ready bool, err error)
	// FetchedEnd is how far a Read gets without waiting. It need not look beyond end, and does not block.
	FetchedEnd(s record.Stream, offset, end uint64) uint64
}

// RemoteRead is what a Remote is asked for.
type RemoteRead struct {
	Stream      record.Stream
	Offset, End uint64
	SinceMs     uint64            // older messages may be skipped
	UntilMs     uint64            // unless it is 0, so may those from then on, which shows as a gap
	Aside       func(wait func()) // runs every wait
	RemoteManner
}

// RemoteManner is what the user of a Reader has said about its reads.
type RemoteManner struct {
	Patient func() bool // see Patiently; may be nil
	Peeks   bool        // see Peeking
	Need    eval.Need
}

// ErrNoTierStore is the error of reading evicted messages on a node that has no store.
var ErrNoTierStore = problem.TierUnavailable.With("the messages are in the tier store, and this node has no --tier-to")

// Prefetch reports whether a read at an offset can begin without waiting for the tier store. If not, and without an
// error, it calls done, which may be nil, on some goroutine when it is worth asking again. The error is one for
// ReadProblem. It does not block, and any goroutine may call it.
func (b *Broker) Prefetch(s record.Stream, offset uint64, done func()) (ready bool, err error) {
	switch {
	case offset >= b.options.Engine.LocalFloor(s):
		return true, nil
	case b.options.Remote == nil:
		return false, ErrNoTierStore
	}
	return b.options.Remote.Prefetch(s, offset, done)
}

// FetchedEnd is how far a read of [offset, end) gets without waiting for the tier store. It does not block, and any
// goroutine may call it.
func (b *Broker) FetchedEnd(s record.Stream, offset, end uint64) uint64 {
	floor := min(b.options.Engine.LocalFloor(s), end)
	if offset < floor && b.options.Remote != nil {
		offset = b.options.Remote.FetchedEnd(s, offset, floor)
	}
	if offset < floor {
		return offset
	}
	return end
}

// tierReader joins the tier store and the log into one stream, for one goroutine. Eviction may overtake any read, and
// the log is silent about what it has let go of. So wherever the log leaves something out, the local floor is asked.
type tierReader struct {
	engine *engine.Engine
	remote Remote
	aside  func(wait func())

	tierRead
	visitLog func(record.Section) bool // fromLog, bound once so that no read allocates
}

// tierRead is the read that is under way.
type tierRead struct {
	stream        record.Stream
	at, end       uint64 // what is left of it
	block, search bool
	sinceMs       uint64 // of a search
	manner        RemoteManner

	visit   func(record.Section) bool
	next    uint64 // behind the last section visited
	stopped bool   // by visit
	joined  bool   // the store has had its part, so the log must not repeat what is below at
}

func newTierReader(e *engine.Engine, remote Remote) *tierReader {
	t := &tierReader{engine: e, remote: remote, aside: func(wait func()) { wait() }}
	t.visitLog = t.fromLog
	return t
}

// read is Reader.Read or Reader.ReadSince.
func (t *tierReader) read(log Reader, q tierRead, visit func(record.Section) bool) (next uint64, err error) {
	q.visit, q.next = visit, q.at
	t.tierRead, q = q, t.tierRead
	defer func() { t.tierRead = q }() // a visitor may refer to much memory
	for floor := t.engine.LocalFloor(t.stream); ; {
		if floor = min(floor, t.end); t.at < floor {
			if err := t.readRemote(floor); err != nil || t.stopped || t.at >= t.end {
				return t.next, err
			}
			if keeping, ok := log.(aof.KeepingReader); ok { // a compressed section cannot be cut
				log = keeping.Reader
			}
		}
		from := t.at
		if t.search {
			next, err = log.ReadSince(t.stream, from, t.end, t.sinceMs, t.visitLog)
		} else {
			next, err = log.Read(t.stream, from, t.end, t.block, t.visitLog)
		}
		if !t.stopped && t.at < t.end {
			if floor = t.engine.LocalFloor(t.stream); t.at < floor {
				continue
			}
		}
		if next == from {
			next = t.next
		}
		return next, err
	}
}

func (t *tierReader) readRemote(end uint64) error {
	switch {
	case !t.block:
		return ErrCold
	case t.remote == nil:
		return ErrNoTierStore
	}
	q := RemoteRead{
		Stream: t.stream, Offset: t.at, End: end, SinceMs: t.sinceMs, Aside: t.aside, RemoteManner: t.manner,
	}
	if t.search && t.sinceMs < q.Need.UntilMs {
		q.UntilMs = q.Need.UntilMs
	}
	if err := t.remote.Read(q, t.pass); err != nil || t.stopped {
		return err
	}
	t.at, t.joined = end, true
	if t.search { // what is skipped counts as visited
		t.next = end
	}
	return nil
}

func (t *tierReader) fromLog(sec record.Section) bool {
	switch {
	case sec.Base > t.at && t.at < t.engine.LocalFloor(t.stream):
		return false
	case sec.Base < t.at && t.joined:
		sec = CutSection(sec, t.at, sec.Base+uint64(sec.Count))
	}
	return t.pass(sec)
}

func (t *tierReader) pass(sec record.Section) bool {
	t.next = sec.Base + uint64(sec.Count)
	t.at = t.next
	t.stopped = !t.visit(sec)
	return !t.stopped
}

// CutSection returns the part of a plain section that is in [first, next), which must overlap it.
func CutSection(sec record.Section, first, next uint64) record.Section {
	if sec.Base < first {
		it := sec.Records()
		it.Skip(int(first - sec.Base))
		sec.Body = sec.Body[len(sec.Body)-it.Left():]
		sec.Count -= uint32(first - sec.Base)
		sec.Base = first
	}
	if next < sec.Base+uint64(sec.Count) {
		it := sec.Records()
		it.Skip(int(next - sec.Base))
		sec.Body, sec.Count = sec.Body[:len(sec.Body)-it.Left()], uint32(next-sec.Base)
	}
	return sec
}
