package engine

import (
	"cmp"
	"errors"
	"hash/crc32"
	"strings"
	"sync/atomic"
	"unique"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

var streamKind = stateKind{
	name: "durable streams",
	sections: []handler{
		inInternalStreams(StreamLog.Partition, 1, (*Engine).applyStreams, (*Salvager).salvageStreams),
	},
	rollback:    (*Shard).rollbackStreams,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{streamsTag, captureStreams, restoreStreams},
	liveness:    liveness{snapshot: (*Shard).liveAppends, hold: holdsNothing, missing: (*Engine).missingAppends},
	repair:      repair{reserve: nothingToReserve, giveUp: (*Salvager).giveUpAppends},
}

// StreamLog is where all durable streams are in the log: one record for each change of one of them. They share it, and
// so one shard, because a fork and its source change together. docs/decisions/0020 says why they are not topics.
var StreamLog = record.Stream{Topic: internalTopic, Partition: KVBuckets}

// Limits of durable streams.
const (
	StreamPathBytesMax = 1 << 10
	StreamTextBytesMax = 256  // a content type, a producer's id, a writer's sequence
	StreamProducersMax = 1000 // remembered per stream: those that wrote last
	streamsMax         = 1 << 25
	forkDepthMax       = 1024 // a read walks the chain of sources
	streamSlackMsMax   = 60_000
)

// Why a change of a durable stream is refused.
var (
	ErrNoStream      = errors.New("the stream does not exist")
	ErrStreamDeleted = errors.New("the stream was deleted, and is kept only for its forks")
	ErrStreamExists  = errors.New("the stream exists with different settings")
	ErrStreamClosed  = errors.New("the stream is closed")
	ErrStreamType    = errors.New("the stream has a different content type")
	ErrStreamSeq     = errors.New("the sequence is not greater than the last one")
	ErrStreamEpoch   = errors.New("the producer has a newer epoch")
	ErrEpochStart    = errors.New("a new epoch must start at sequence 0")
	ErrSequenceGap   = errors.New("earlier appends of the producer are missing")
	ErrStreamLimit   = errors.New("there are too many streams, or too many forks in a chain")
)

// DurableStream is a named sequence of appends. Its data stays in the log; this is the index. A pointer that a shard
// returns is valid until its next change, and a copy is valid only for the exported fields.
type DurableStream struct {
	ID       uint64 // one above the offset of the record that created it
	Length   uint64 // appends, inherited ones included
	TTLMs    uint64 // if Sliding
	ExpiryMs uint64 // by the log's time if it is sliding, else by the wall's; 0: never

	Sliding bool // each use puts off the expiry
	Closed  bool
	Deleted bool // only its forks read it

	closedByProducer bool // by the last of writers.producers
	forks            uint32
	contentType      unique.Handle[string]
	epoch            uint64 // see streamTable
	counted          int    // its part of streamTable.bytes
	fork             *streamFork
	writers          *streamWriters
	appends          appendIndex // its own
}

// streamFork is what a fork inherits. It never changes.
type streamFork struct {
	source   string // no other stream gets this path while the fork exists
	position uint64 // this many whole appends,
	cut      uint64 // and this many bytes or messages of the next one
	depth    int
	id       uint64 // of the offset at position
}

// StreamOffset is a position between two appends. ID is the stream's id or, if a fork inherits the position, its
// source's. So an offset cannot be misread in a later stream at the same path. The zero value is the start of any
// stream.
type StreamOffset struct{ ID, Position uint64 }

// StreamPart says where one append is.
type StreamPart struct {
	Offset uint64 // in StreamLog, or LostAppend
	Cut    uint64 // only this many of its bytes or messages count; 0: all
	ID     uint64 // of the StreamOffset after it
}

// Tail is the end of the stream.
func (s *DurableStream) Tail() StreamOffset {
	if s.fork != nil && s.Length == s.fork.position {
		return StreamOffset{s.fork.id, s.Length}
	}
	return StreamOffset{s.ID, s.Length}
}

// ContentType is as it was given at creation.
func (s *DurableStream) ContentType() string { return s.contentType.Value() }

// Source is the path that the stream was forked from, if it was.
func (s *DurableStream) Source() string {
	if s.fork == nil {
		return ""
	}
	return s.fork.source
}

func (s *DurableStream) offsetAt(set streamSet, position uint64) StreamOffset {
	for s.fork != nil && position <= s.fork.position {
		s = set.get([]byte(s.fork.source))
	}
	return StreamOffset{s.ID, position}
}

func (s *DurableStream) position(set streamSet, o StreamOffset) (uint64, error) {
	switch {
	case o == StreamOffset{}, o.Position <= s.Length && o == s.offsetAt(set, o.Position):
		return o.Position, nil
	case o.ID < s.ID:
		return 0, ErrOffsetBelow
	}
	return 0, ErrOffsetAbove
}

// Due reports whether the stream has expired by the clock. It is gone only once the log says so.
func (s *DurableStream) Due(nowMs, wallMs uint64) bool {
	if !s.Sliding {
		nowMs = wallMs
	}
	return !s.Deleted && s.ExpiryMs != 0 && s.ExpiryMs <= nowMs
}

// NeedsRenewal reports whether a use at this time must be logged. A renewal adds some slack to the TTL, so that most
// reads write nothing, and still no restart or fail-over ends a stream early.
func (s *DurableStream) NeedsRenewal(nowMs uint64) bool {
	return s.Sliding && !s.Deleted && s.ExpiryMs < nowMs+s.TTLMs
}

func (s *DurableStream) renew(nowMs uint64) {
	s.ExpiryMs = max(1, nowMs+s.TTLMs+min(s.TTLMs/10, streamSlackMsMax))
}

// inherited is how many of its appends are its source's.
func (s *DurableStream) inherited() uint64 {
	if s.fork == nil {
		return 0
	}
	return s.fork.position + min(s.fork.cut, 1)
}

// SameMediaType compares two content types without their parameters and case.
func SameMediaType(a, b string) bool {
	a, _, _ = strings.Cut(a, ";")
	b, _, _ = strings.Cut(b, ";")
	return strings.EqualFold(strings.TrimSpace(a), strings.TrimSpace(b))
}

// Streams is the state of StreamLog. It belongs to that stream's shard.
type Streams struct {
	owner    *Shard
	next     uint64 // one above the last applied offset
	assigned uint64 // the offset that the next change gets. Invariant: next <= assigned
	asOf     uint64 // index of the last frame that changed a stream
	skipTo   uint64 // asOf when it was restored: replay leaves frames up to here out
	table    streamTable
	pending  map[string]pendingStream
	head     []byte // scratch

	memory atomic.Int64 // see Engine.StreamBytes; written by the owner alone
}

// Streams returns the durable streams, which the shard must own.
func (s *Shard) Streams() *Streams {
	if !s.OwnsStreams() {
		panic("bug: durable streams used by a shard that does not own them")
	}
	return &s.engine.streams
}

// OwnsStreams reports whether the durable streams are this shard's.
func (s *Shard) OwnsStreams() bool { return s.engine.streams.owner == s }

// Get finds a durable stream among what was applied; nil if there is none.
func (st *Streams) Get(path []byte) *DurableStream { return st.table.get(path) }

// Pending is Get with the changes in flight.
func (st *Streams) Pending(path []byte) *DurableStream {
	return decidedStreams{st}.get(path)
}

// Each shows the streams whose paths are not below from, in order, until fn returns false. The path is valid
// during the call.
func (st *Streams) Each(from []byte, fn func(path []byte, s *DurableStream) bool) {
	st.table.ascend(from, fn)
}

// Expiring reports whether any stream will expire.
func (st *Streams) Expiring() bool { return st.table.paths.NextDue() != btree.Never }

// Due lists up to most streams that are due and have no change in flight.
func (st *Streams) Due(nowMs, wallMs uint64, most int) (paths []string) {
	st.table.paths.EachDue(nowMs, wallMs, func(path []byte, _ *btree.Item) bool {
		if _, changing := st.pending[string(path)]; !changing {
			paths = append(paths, string(path))
		}
		return len(paths) < most
	})
	return paths
}

// Position checks that o is of an applied stream. Errors: ErrOffsetBelow if it may be of an earlier stream of the
// same path, else ErrOffsetAbove.
func (st *Streams) Position(stream *DurableStream, o StreamOffset) (uint64, error) {
	return stream.position(&st.table, o)
}

// OffsetAt is the reverse.
func (st *Streams) OffsetAt(stream *DurableStream, position uint64) StreamOffset {
	return stream.offsetAt(&st.table, position)
}

// RecordBefore returns the offset in StreamLog of the change that has given the stream at path a position: an append,
// or a creation. With inFlight it counts the changes in flight, and returns the first one's offset for any of them.
func (st *Streams) RecordBefore(path []byte, position uint64, inFlight bool) uint64 {
	var set streamSet = &st.table
	if inFlight {
		set = decidedStreams{st}
	}
	s := set.get(path)
	for s.fork != nil && position <= s.fork.position {
		path = []byte(s.fork.source)
		s = set.get(path)
	}
	switch applied := st.table.get(path); {
	case applied == nil || applied.ID != s.ID || position > applied.Length:
		return st.next
	case position <= applied.inherited():
		return applied.ID - 1
	default:
		return applied.appends.at(position - 1 - applied.inherited())
	}
}

// StreamsEnd is the end of what was applied of StreamLog. Any goroutine may ask while no loop applies anything.
func (e *Engine) StreamsEnd() uint64 { return e.streams.next }

// Parts returns where up to most appends of an applied stream are, from a position on.
func (st *Streams) Parts(stream *DurableStream, from uint64, most int) []StreamPart {
	end := min(stream.Length, from+uint64(most))
	parts := make([]StreamPart, end-from)
	for {
		own := stream.inherited()
		for p := max(own, from); p < end; p++ {
			parts[p-from].Offset = stream.appends.at(p - own)
			parts[p-from].ID = cmp.Or(parts[p-from].ID, stream.ID)
		}
		if end = min(end, own); end <= from {
			return parts
		}
		if last := &parts[end-1-from]; end == own && stream.fork.cut > 0 && last.Cut == 0 {
			last.Cut, last.ID = stream.fork.cut, stream.ID // a fork of this fork can only have cut more
		}
		stream = st.Get([]byte(stream.fork.source))
	}
}

// liveAppends says that StreamLog needs only the appends that can be read.
func (s *Shard) liveAppends() []LiveSnapshot {
	if st := &s.engine.streams; st.owner == s && st.next > 0 {
		table := st.table.snapshot()
		return []LiveSnapshot{{StreamLog, st.next, table.paths, table.offsets}}
	}
	return nil
}

// StreamFeed is what to subscribe to for changes of one durable stream. It belongs to the shard of StreamLog. Two
// paths rarely have the same, which costs a needless notification.
func (e *Engine) StreamFeed(path []byte) record.Stream {
	const feeds = 1 << 23 // times ShardsMax they fit a partition's number
	n := 1 + crc32.ChecksumIEEE(path)%feeds
	return record.Stream{Topic: StreamLog.Topic, Partition: StreamLog.Partition + n*uint32(len(e.shards))}
}
