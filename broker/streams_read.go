package broker

import (
	"time"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	streamPageAppends = 1000
	streamFindTries   = 10 // for an append that may be on its way to another segment
)

// Peek returns a committed stream, even if it is deleted or expired, or nil if there is none. The result is valid until
// the loop's next operation.
func (s *Streams) Peek(path []byte) *engine.DurableStream { return s.loop.shard.Streams().Get(path) }

// Open finds a committed stream for reading; the result is valid until the loop's next operation. If the stream has
// expired by the clock, the expiry is logged first, so that no reader sees it again under any leader. A use extends a
// sliding expiry.
func (s *Streams) Open(path []byte, use bool) (*engine.DurableStream, error) {
	l, stream := s.loop, s.Peek(path)
	switch {
	case stream == nil:
		return nil, problem.UnknownStream
	case stream.Deleted:
		return nil, problem.StreamGone
	case stream.ExpiryMs == 0:
		return stream, nil
	}
	if !s.expired(path, stream, l.broker.clock.now()) {
		if use {
			s.renew(path)
		}
		return stream, nil
	}
	switch _, err := s.batchFor(aof.NoKeyDeletes, &engine.StreamWrite{Path: path}); err {
	case nil:
		l.net.WakeAt(l.net.Now()) // this turn's batch may have gone already
		return nil, &Wait{batch: l.LastBatch()}
	case ErrStall, ErrNotLeader:
		return nil, err
	}
	return nil, problem.UnknownStream // nothing can be written: the clock must do
}

// expired reports whether a stream's time is up, even if the log does not say so yet.
func (s *Streams) expired(path []byte, stream *engine.DurableStream, nowMs uint64) bool {
	return stream.Due(nowMs, s.loop.broker.clock.wall()) && !s.inUse(path, stream, nowMs)
}

// Renew should be called periodically by a waiting reader. A draining loop writes only for requests.
func (s *Streams) Renew(path []byte) {
	if !s.loop.net.Draining() {
		s.renew(path)
	}
}

// renew extends a sliding expiry without waiting for the commit. On a full disk it leaves the remaining space to
// deletions.
func (s *Streams) renew(path []byte) {
	l := s.loop
	now := l.broker.clock.now()
	if stream := l.shard.Streams().Pending(path); stream == nil || !stream.NeedsRenewal(now) || !l.leading() {
		return
	}
	if c, err := l.batches.batchFor(aof.NoCommits, engine.StreamRecordBytes); err != nil {
		s.unlogged[string(path)] = now
	} else {
		l.shard.Streams().Renew(c.batch, path, now)
		l.net.WakeAt(l.net.Now())
	}
}

// Source is Peek for the source of a fork. It waits if another stream is about to take the path.
func (s *Streams) Source(path []byte) (*engine.DurableStream, error) {
	source, next := s.Peek(path), s.loop.shard.Streams().Pending(path)
	switch {
	case source == nil:
		return nil, problem.UnknownStream.With("the source of the fork does not exist")
	case next != nil && next.ID != source.ID:
		return nil, &Wait{batch: s.loop.LastBatch()}
	}
	return source, nil
}

// StreamPage is a run of appends of a durable stream. Any goroutine may read it, one at a time.
type StreamPage struct {
	Stream engine.DurableStream // as it was when the page began
	First  uint64               // position
	End    engine.StreamOffset  // behind what was read
	Fits   func(size int) bool  // if set, Read stops before an append for which it returns false
	Bare   bool                 // Next has no history
	parts  []engine.StreamPart  // still to be read
	broker *Broker
	record uint64 // in engine.StreamLog, of the change that has made End
}

// Page begins a page at an offset of the stream that Open has just returned for a path.
func (s *Streams) Page(path []byte, stream *engine.DurableStream, from engine.StreamOffset) (*StreamPage, error) {
	first, err := s.loop.shard.Streams().Position(stream, from)
	if err != nil {
		return nil, streamProblem(err)
	}
	return s.page(path, stream, first, streamPageAppends), nil
}

// PageBefore is a page of the last appends before a position.
func (s *Streams) PageBefore(path []byte, stream *engine.DurableStream, position, appends uint64) *StreamPage {
	appends = min(position, appends)
	return s.page(path, stream, position-appends, int(appends))
}

func (s *Streams) page(path []byte, stream *engine.DurableStream, first uint64, appends int) *StreamPage {
	streams := s.loop.shard.Streams()
	return &StreamPage{
		Stream: *stream, First: first, End: streams.OffsetAt(stream, first),
		parts: streams.Parts(stream, first, appends), broker: s.loop.broker,
		record: streams.RecordBefore(path, first, false),
	}
}

// Next is End with its history.
func (p *StreamPage) Next() StreamOffset {
	if p.Bare {
		return StreamOffset{StreamOffset: p.End}
	}
	return StreamOffset{p.End, p.broker.historyOfStreamRecord(p.record)}
}

// Skip passes over an append.
func (p *StreamPage) Skip() {
	p.record = max(p.parts[0].Offset, p.parts[0].ID-1) // behind a cut, the position was made with the fork
	p.parts, p.End = p.parts[1:], engine.StreamOffset{ID: p.parts[0].ID, Position: p.End.Position + 1}
}

// AtTail reports that all appends have been read.
func (p *StreamPage) AtTail() bool { return p.End.Position == p.Stream.Length }

// Read visits appends from End on, until visit accepts one and returns false. If an append has a cut, only that many
// bytes or messages of it belong to the stream. Without block it may return ErrCold, and a later call continues.
func (p *StreamPage) Read(r Reader, block bool, visit func(m *record.Record, cut uint64) bool) error {
	var m record.Record
	more := true
	section := func(sec record.Section) bool { // takes all the parts that it has
		it, at := sec.Records(), sec.Base
		for more && len(p.parts) > 0 && p.parts[0].Offset >= at && p.parts[0].Offset < sec.Base+uint64(sec.Count) {
			part := p.parts[0]
			it.Skip(int(part.Offset - at))
			if !it.Read(&m) {
				break
			}
			if more = p.Fits == nil || p.Fits(len(m.Value)); more {
				more, at = visit(&m, part.Cut), part.Offset+1
				p.Skip()
			}
		}
		return false
	}
	cached := p.broker.cache.Over(r)
	for tries := 0; more && len(p.parts) > 0; {
		offset, before := p.parts[0].Offset, p.End.Position
		if offset == engine.LostAppend {
			p.Skip()
			continue
		}
		switch _, err := cached.Read(engine.StreamLog, offset, offset+1, block, section); {
		case err != nil && !block:
			return ErrCold // or damaged, which a blocking read says
		case err != nil:
			return problem.Damaged.With("%v", err)
		case p.End.Position > before || !more:
		case !block:
			return ErrCold
		case tries == streamFindTries:
			return problem.Damaged.With("append %d of the stream is missing from the log", p.End.Position)
		default:
			tries++
			time.Sleep(time.Duration(tries) * time.Millisecond)
		}
	}
	return nil
}

// Outdated reports that the stream of a page is gone, so that its appends may be too.
func (s *Streams) Outdated(path []byte, p *StreamPage) bool {
	now := s.Peek(path)
	return now == nil || now.Deleted || now.ID != p.Stream.ID
}

// Subscribe is Loop.Subscribe for one durable stream.
func (s *Streams) Subscribe(sub *Subscription, path []byte, notify func()) {
	s.loop.Subscribe(sub, s.loop.engine.StreamFeed(path), notify)
}

// streamsChanged notifies the readers of the streams that a section of engine.StreamLog changes.
func (n *notifier) streamsChanged(sec *record.Section) {
	var m record.Record
	for it := sec.Records(); it.Read(&m); {
		n.changed(n.loop.engine.StreamFeed(m.Key))
	}
}

// ListedStream is a durable stream with its path.
type ListedStream struct {
	Path string
	engine.DurableStream
}

// ListStreams returns, in order, up to limit streams that the token may access, that start with prefix and that sort
// after a path. If there may be more, next is the path to continue after.
func (c *Call) ListStreams(prefix, after string, limit int) (found []ListedStream, next string, err error) {
	ranges := c.narrow(prefix)
	if len(ranges) == 0 {
		return nil, "", nil
	}
	err = c.write(engine.StreamLog, func(l *Loop) (command, error) {
		found, next = nil, "" // The step may run again.
		now := l.broker.clock.now()
		seen := 0
		last := after
		visit := func(path []byte, s *engine.DurableStream) bool {
			seen++
			if len(found) == limit || seen > 10*limit { // deleted ones must not make the turn long
				next = last
				return false
			}
			last = string(path)
			if !s.Deleted && !l.streams.expired(path, s, now) {
				found = append(found, ListedStream{last, *s})
			}
			return true
		}
		for i := 0; i < len(ranges) && next == ""; i++ {
			l.shard.Streams().Each([]byte(max(ranges[i].Name, last+"\x00")),
				func(path []byte, s *engine.DurableStream) bool { return ranges[i].Covers(path) && visit(path, s) })
		}
		return command{}, nil
	})
	return found, next, err
}

// ReadStream reads a page of a stream from a position on, as StreamPage.Read does.
func (c *Call) ReadStream(
	path string, position uint64, visit func(p *StreamPage, m *record.Record, cut uint64) bool,
) (p *StreamPage, err error) {
	err = c.write(engine.StreamLog, func(l *Loop) (command, error) {
		stream, err := l.streams.Open([]byte(path), false)
		if err == nil {
			p, err = l.streams.Page([]byte(path), stream, l.shard.Streams().OffsetAt(stream, position))
		}
		return command{}, err
	})
	if err != nil {
		return nil, err
	}
	err = c.OffloadRead(p.ReadCost(c.broker), func(r Reader) error {
		return p.Read(r, true, func(m *record.Record, cut uint64) bool { return visit(p, m, cut) })
	})
	if err != nil {
		_ = c.on(c.broker.owner(engine.StreamLog), func(l *Loop) { // if that fails, err stands
			if l.streams.Outdated([]byte(path), p) {
				err = problem.UnknownStream.With("the stream was deleted")
			}
		})
	}
	return p, err
}
