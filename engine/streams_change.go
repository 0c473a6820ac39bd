package engine

import (
	"ayder/internal/record"
)

// JSONType is the content type of streams whose appends are lists of messages.
const JSONType = "application/json"

// StreamRecordBytes is what a change of a durable stream takes at most, without its data.
const StreamRecordBytes = 4 << 10

// StreamWrite is a request to change a durable stream. Its strings must be within their limits, and are not retained.
type StreamWrite struct {
	Path, Data []byte
	Close      bool
	NowMs      uint64

	// Of an append.
	ContentType string // of Data
	Producer    StreamProducer
	Seq         []byte // must be above the last one; empty: not checked
}

// StreamResult is how the stream stands after a change, or a refusal. It may count on changes in flight.
type StreamResult struct {
	Changed     bool // false: it was so already
	Closed      bool
	Tail        StreamOffset
	ContentType string
	Epoch, Seq  uint64 // of the request's producer; beside ErrSequenceGap, Seq is the one that is expected
}

func (s *DurableStream) result(changed bool) StreamResult {
	return StreamResult{Changed: changed, Closed: s.Closed, Tail: s.Tail(), ContentType: s.ContentType()}
}

// open finds a stream that can be used. Errors: ErrNoStream, ErrStreamDeleted.
func (st *Streams) open(path []byte) (*DurableStream, error) {
	switch s := (decidedStreams{st}).get(path); {
	case s == nil:
		return nil, ErrNoStream
	case s.Deleted:
		return nil, ErrStreamDeleted
	default:
		return s, nil
	}
}

// Create makes sure that there is a stream as spec says, with a record in b. w.Data is its first append, if it is
// new. Errors: ErrStreamExists, ErrStreamLimit; of the source ErrNoStream, ErrStreamDeleted, ErrStreamType, and those
// of Position.
func (st *Streams) Create(b *record.Batch, spec *StreamSpec, w *StreamWrite) (StreamResult, error) {
	if old := (decidedStreams{st}).get(w.Path); old != nil {
		if old.Deleted || old.Closed != w.Close || !st.matches(old, spec) {
			return StreamResult{}, ErrStreamExists
		}
		return old.result(false), nil
	}
	if st.table.count+len(st.pending) >= streamsMax {
		return StreamResult{}, ErrStreamLimit
	}
	c := streamChange{op: streamCreate, spec: *spec}
	if len(spec.Source) > 0 {
		var err error
		if c.id, c.position, err = st.forkPoint(spec); err != nil {
			return StreamResult{}, err
		}
	}
	return st.log(b, &c, w).result(true), nil
}

func (st *Streams) matches(s *DurableStream, spec *StreamSpec) bool {
	if !SameMediaType(s.ContentType(), spec.ContentType) || s.Source() != string(spec.Source) ||
		s.Sliding != spec.Sliding || s.TTLMs != spec.TTLMs || (!s.Sliding && s.ExpiryMs != spec.ExpiryMs) {
		return false
	}
	if s.fork == nil || spec.At == nil {
		return s.fork == nil || s.fork.cut == spec.Cut
	}
	position, err := s.position(decidedStreams{st}, *spec.At)
	return err == nil && position == s.fork.position && s.fork.cut == spec.Cut
}

func (st *Streams) forkPoint(spec *StreamSpec) (id, position uint64, err error) {
	source, err := st.open(spec.Source)
	switch {
	case err != nil:
		return 0, 0, err
	case !SameMediaType(source.ContentType(), spec.ContentType):
		return 0, 0, ErrStreamType
	case source.depth() >= forkDepthMax:
		return 0, 0, ErrStreamLimit
	}
	position = source.Length
	if spec.At != nil {
		position, err = source.position(decidedStreams{st}, *spec.At)
	}
	if err == nil && spec.Cut > 0 && position == source.Length {
		err = ErrOffsetAbove
	}
	return source.ID, position, err
}

// change begins a change of s.
func (s *DurableStream) change(op streamOp) *streamChange {
	return &streamChange{op: op, id: s.ID, position: s.Length, json: SameMediaType(s.ContentType(), JSONType)}
}

// Append appends w.Data, closes the stream, or both. The producer's state is in the same record. Errors:
// ErrNoStream, ErrStreamDeleted, ErrStreamClosed, ErrStreamType, ErrStreamEpoch, ErrEpochStart, ErrSequenceGap,
// ErrStreamSeq.
func (st *Streams) Append(b *record.Batch, w *StreamWrite) (StreamResult, error) {
	stream, err := st.open(w.Path)
	if err != nil {
		return StreamResult{}, err
	}
	got := stream.result(false)
	duplicate, err := stream.checkProducer(&w.Producer, &got)
	switch {
	case stream.Closed && err != ErrStreamEpoch:
		if len(w.Data) > 0 && !(duplicate && stream.closedBy(&w.Producer)) {
			return got, ErrStreamClosed
		}
		return got, nil
	case len(w.Data) > 0 && !stream.Closed && !SameMediaType(got.ContentType, w.ContentType):
		return got, ErrStreamType
	case err != nil || duplicate:
		return got, err
	case len(w.Seq) > 0 && stream.writers != nil && string(w.Seq) <= stream.writers.seq:
		return got, ErrStreamSeq
	}
	c := stream.change(streamAppend)
	c.producer, c.seq = w.Producer, w.Seq
	got = st.log(b, c, w).result(true)
	got.Epoch, got.Seq = w.Producer.Epoch, w.Producer.Seq
	return got, nil
}

// checkProducer puts what the stream knows of p into got.
func (s *DurableStream) checkProducer(p *StreamProducer, got *StreamResult) (duplicate bool, err error) {
	if len(p.ID) == 0 {
		return false, nil
	}
	got.Epoch = p.Epoch
	expected := uint64(0)
	if i := s.writers.find(p.ID); i >= 0 {
		switch known := &s.writers.producers[i]; {
		case p.Epoch < known.epoch:
			got.Epoch = known.epoch
			return false, ErrStreamEpoch
		case p.Epoch > known.epoch && p.Seq > 0:
			return false, ErrEpochStart
		case p.Epoch > known.epoch:
		case p.Seq <= known.seq:
			got.Seq = known.seq
			return true, nil
		default:
			expected = known.seq + 1
		}
	}
	got.Seq = expected
	if p.Seq != expected {
		return false, ErrSequenceGap
	}
	return false, nil
}

// closedBy reports whether p repeats the request that closed the stream.
func (s *DurableStream) closedBy(p *StreamProducer) bool {
	if !s.closedByProducer {
		return false
	}
	last := s.writers.producers[len(s.writers.producers)-1]
	return last.id == string(p.ID) && last.epoch == p.Epoch && last.seq == p.Seq
}

// Delete ends a stream. What its forks inherit stays. Errors: ErrNoStream, ErrStreamDeleted.
func (st *Streams) Delete(b *record.Batch, path []byte, nowMs uint64) error {
	stream, err := st.open(path)
	if err == nil {
		st.log(b, stream.change(streamDelete), &StreamWrite{Path: path, NowMs: nowMs})
	}
	return err
}

// Renew notes a use of a stream that has no record of its own, if that puts off its expiry.
func (st *Streams) Renew(b *record.Batch, path []byte, nowMs uint64) {
	if stream, err := st.open(path); err == nil && stream.NeedsRenewal(nowMs) {
		st.log(b, stream.change(streamRenew), &StreamWrite{Path: path, NowMs: nowMs})
	}
}

// log encodes a change into b, and returns the stream as it will be.
func (st *Streams) log(b *record.Batch, c *streamChange, w *StreamWrite) *DurableStream {
	c.path = w.Path
	c.data = w.Data
	c.closes = w.Close
	c.timeMs = w.NowMs
	s := c.applyTo(decidedStreams{st}, st.assigned)
	if s == nil {
		panic("bug: a change of a stream that does not follow from the state")
	}
	st.head = c.appendHead(st.head[:0])
	r := record.Record{TimeMs: c.timeMs, HasKey: true, Key: c.path, Headers: st.head, Value: c.data}
	b.KeepSmall(StreamLog, &r)
	b.AppendRecord(StreamLog, st.assigned, &r)
	st.assigned++
	return s
}
