package broker

import (
	"bytes"
	"time"
	"unicode"
	"unicode/utf8"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	streamsExpireTurn  = 200 // streams that expire in one turn
	streamsExpireBusy  = 5 * time.Millisecond
	streamsExpireEvery = time.Second // a request does not wait for this: it ends an expired stream itself
)

// CheckStream checks that path is a valid durable stream path, and that the token may access it.
func (r *Request) CheckStream(path []byte) error {
	if len(path) > engine.StreamPathBytesMax || !utf8.Valid(path) || bytes.ContainsFunc(path, unicode.IsControl) {
		return problem.BadStream
	}
	for segment := range bytes.SplitSeq(path, []byte("/")) {
		if s := string(segment); s == "" || s == "." || s == ".." {
			return problem.BadStream
		}
	}
	return r.CheckName("stream", path)
}

// Streams are the operations on durable streams. One loop owns them all; see Loop.Streams.
type Streams struct {
	loop     *Loop
	expiry   Timer
	unlogged map[string]uint64 // when sliding streams were last used, if that could not be logged
}

// Streams routes r to the loop that owns the durable streams.
func (l *Loop) Streams(r *Request) (*Streams, error) { return &l.streams, l.Route(r, engine.StreamLog) }

// StreamChange is the outcome of a write to a durable stream. Any of it, even a refusal, may depend on changes in
// flight.
type StreamChange struct {
	engine.StreamResult
	Batch   *record.Batch // Park on it before answering; nil: answer now
	Refusal error
	History History // of Tail
}

// Next is the offset at which the stream goes on.
func (c *StreamChange) Next() StreamOffset { return StreamOffset{c.Tail, c.History} }

// Create makes sure that a stream exists as spec says.
func (s *Streams) Create(spec *engine.StreamSpec, w *engine.StreamWrite) (StreamChange, error) {
	l := s.loop
	if err := l.broker.MayGrow(); err != nil {
		return StreamChange{}, err
	}
	c, err := s.batchFor(aof.NoData, w)
	if err != nil {
		return StreamChange{}, err
	}
	s.expireIfDue(c, spec.Source, w.NowMs)
	got, err := l.shard.Streams().Create(c.batch, spec, w)
	switch err {
	case engine.ErrStreamDeleted:
		err = problem.StreamConflict.With("the source of the fork was deleted")
	case engine.ErrOffsetBelow:
		err = problem.BadStreamOffset.With("the offset does not belong to the source")
	}
	if spec.Sliding || spec.ExpiryMs != 0 {
		s.watchExpiry()
	}
	return s.changed(c, w, got, err), nil
}

// Append appends to a stream, closes it, or both.
func (s *Streams) Append(w *engine.StreamWrite) (StreamChange, error) {
	if err := s.loop.broker.MayGrow(); err != nil && len(w.Data) > 0 { // the stream remembers where each append is
		return StreamChange{}, err
	}
	c, err := s.batchFor(aof.NoData, w)
	if err != nil {
		return StreamChange{}, err
	}
	got, err := s.loop.shard.Streams().Append(c.batch, w)
	return s.changed(c, w, got, err), nil
}

// Delete ends a stream.
func (s *Streams) Delete(path []byte) (StreamChange, error) {
	w := &engine.StreamWrite{Path: path}
	c, err := s.batchFor(aof.NoKeyDeletes, w)
	if err != nil {
		return StreamChange{}, err
	}
	delete(s.unlogged, string(path))
	err = s.loop.shard.Streams().Delete(c.batch, path, w.NowMs)
	return s.changed(c, w, engine.StreamResult{Changed: err == nil}, err), nil
}

// batchFor gives w a time and a batch, and first ends its stream in that batch if the stream has expired.
func (s *Streams) batchFor(refused aof.Shortage, w *engine.StreamWrite) (*pendingBatch, error) {
	c, err := s.loop.batches.batchFor(refused, len(w.Data)+3*engine.StreamRecordBytes) // two expiries may come first
	if err == nil {
		w.NowMs = s.loop.broker.clock.now()
		s.expireIfDue(c, w.Path, w.NowMs)
	}
	return c, err
}

func (s *Streams) changed(c *pendingBatch, w *engine.StreamWrite, got engine.StreamResult, refusal error) StreamChange {
	l := s.loop
	switch {
	case got.Changed && len(w.Data) > 0:
		c.messages++
		l.counters.MessagesAppended.Add(1)
		l.counters.BytesAppended.Add(uint64(len(w.Data)))
	case !got.Changed && refusal == nil: // a repeat is a use, too
		l.shard.Streams().Renew(c.batch, w.Path, w.NowMs)
	}
	var history History
	if got.Tail != (engine.StreamOffset{}) {
		history = l.broker.historyOfStreamRecord(l.shard.Streams().RecordBefore(w.Path, got.Tail.Position, true))
	}
	return StreamChange{got, l.LastBatch(), streamProblem(refusal), history}
}

func streamProblem(err error) error {
	switch err {
	case engine.ErrNoStream:
		return problem.UnknownStream
	case engine.ErrStreamDeleted:
		return problem.StreamGone
	case engine.ErrOffsetBelow:
		return problem.StreamGone.With(
			"the offset belongs to an earlier stream at this path, or to the source after the fork point")
	case engine.ErrOffsetAbove:
		return problem.BadStreamOffset
	case engine.ErrStreamExists, engine.ErrStreamType, engine.ErrStreamSeq:
		return problem.StreamConflict.With("%v", err)
	case engine.ErrStreamClosed:
		return problem.StreamClosed
	case engine.ErrStreamEpoch:
		return problem.StaleEpoch
	case engine.ErrEpochStart:
		return problem.BadEpoch
	case engine.ErrSequenceGap:
		return problem.SequenceGap
	case engine.ErrStreamLimit:
		return problem.LimitReached.With("%v", err)
	}
	return err
}

// expireIfDue logs the end of a stream that has expired by the clock, or renews it if it is in use after all.
func (s *Streams) expireIfDue(c *pendingBatch, path []byte, nowMs uint64) {
	l := s.loop
	switch stream := l.shard.Streams().Pending(path); {
	case stream == nil || !stream.Due(nowMs, l.broker.clock.wall()):
		return
	case s.inUse(path, stream, nowMs):
		l.shard.Streams().Renew(c.batch, path, nowMs)
	default:
		_ = l.shard.Streams().Delete(c.batch, path, nowMs) // it is there, and a deleted one is never due
	}
	delete(s.unlogged, string(path))
}

// inUse reports whether a sliding stream has readers that the log does not know of.
func (s *Streams) inUse(path []byte, stream *engine.DurableStream, nowMs uint64) bool {
	waiting := s.loop.notifier.feeds[s.loop.engine.StreamFeed(path)] != nil
	return stream.TTLMs > 0 && (waiting || s.unlogged[string(path)]+stream.TTLMs > nowMs)
}

// watchExpiry has the loop look for expired streams for as long as any stream can expire.
func (s *Streams) watchExpiry() {
	if l := s.loop; s.expiry.slot == 0 && l.shard.OwnsStreams() {
		l.SetTimer(&s.expiry, l.net.Now()+int64(streamsExpireEvery), s.expire)
	}
}

func (s *Streams) expire(at int64) {
	l := s.loop
	if l.term.over || (!l.shard.Streams().Expiring() && l.LastBatch() == nil) {
		return // the next term, or the next stream with an expiry, starts this again
	}
	now := l.broker.clock.now()
	s.watchExpiry()
	if !l.mayMaintain() || len(s.due(now, 1)) == 0 {
		return
	}
	if s.logExpiries(now) == nil {
		l.SetTimer(&s.expiry, at+int64(streamsExpireBusy), s.expire)
	}
}

// logExpiries ends one turn's share of the streams that are due.
func (s *Streams) logExpiries(nowMs uint64) error {
	c, err := s.loop.batches.batchFor(aof.NoKeyDeletes, streamsExpireTurn*(engine.StreamPathBytesMax+64))
	if err != nil {
		return err
	}
	for _, path := range s.due(nowMs, streamsExpireTurn) {
		s.expireIfDue(c, []byte(path), nowMs)
	}
	return nil
}

func (s *Streams) due(nowMs uint64, most int) []string {
	return s.loop.shard.Streams().Due(nowMs, s.loop.broker.clock.wall(), most)
}
