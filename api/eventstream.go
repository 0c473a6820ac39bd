package api

import (
	"time"

	"ayder/api/coding"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// streamSource supplies a stream's data; see subscriber for an example. Its methods run on the connection's loop and
// must not block.
type streamSource interface {
	// more is called at the start and whenever the stream is ready again. It writes whole events or lines, about
	// streamChunkBytes at a time, while s.ready() and there are any.
	more(l *loop, s *eventStream)
	// gone is called once, when the stream is over for whatever reason. Work that comes back later must check s.over.
	gone(l *loop)
}

// lineSource is a source of lines that may be quiet for longer than a proxy's timeout.
type lineSource interface {
	// heartbeat writes something that the client ignores.
	heartbeat(l *loop)
}

// filteringSource is a source of events that may pass over messages. Its heartbeats move the client's id past them.
// Otherwise a client that resumes would scan them again, or be told of a loss when retention has removed them.
type filteringSource interface {
	// skippedTo returns a block with the current id, or nil if there is no need for one.
	skippedTo(l *loop) []byte
}

// eventStream is an open-ended response, the last on its connection. It has no goroutine, and no buffer while nothing
// is queued. Further input from the client is discarded, and a half-close counts as a disconnect.
type eventStream struct {
	timer      broker.Timer // for heartbeats, and to see whether the client reads
	conn       *conn
	head       string // of its request, to be checked again when tokens change
	endsMs     uint64 // when its credential ends it, by the wall clock; 0: never
	source     streamSource
	awaited    *sharedChunk      // that it has joined, and has yet to be given
	compressor *streamCompressor // nil: it is sent plain
	of         record.Stream
	consistent bool // the client reads only from the leader
	sse        bool // events; else lines
	padded     bool // the last line has only spaces so far
	busy       bool // the next chunk waits for memory, or is being made elsewhere
	over       bool
	partial    bool // it has an end of its own, and has not come to it

	wroteAt int64  // when something was last written, or a heartbeat was due
	given   uint64 // bytes written in all
	taken   uint64 // how many of them the kernel had taken
	takenAt int64  // when that was last seen to grow
}

// beginStream starts a streaming response to x: events if sse is set, otherwise lines. It must be called on the
// connection's loop, after every check that could refuse the request, because the head is sent immediately.
func (l *loop) beginStream(x *exchange, sse bool, source streamSource) reply {
	if sse {
		return l.beginStreamWith(x, reply{contentType: wire.EventsType}, source)
	}
	return l.beginStreamWith(x, reply{contentType: wire.LinesType}, source)
}

// beginStreamWith is beginStream with the content type and the header lines of r.
func (l *loop) beginStreamWith(x *exchange, r reply, source streamSource) reply {
	r.status, r.endless = 200, true
	sse := r.contentType == wire.EventsType
	if codec := x.conn.codecs.stream; codec != coding.None {
		r.header += codec.Header()
	}
	switch c := x.conn; {
	case c.loop != l || c.stream != nil || (!c.gone() && c.pending != 1):
		panic("bug: a stream on another loop's connection, or beside other answers")
	case x.flags&isHead != 0 || c.gone():
		source.gone(l)
		l.responder.finish(c, &x.meta, 0, &r)
	case followsLog(source) && l.sendOnIfBehind(x):
		source.gone(l)
	default:
		l.openStream(&eventStream{
			conn: c, head: string(x.head), source: source, sse: sse, of: x.Stream, consistent: x.Consistent,
			endsMs: x.endsMs, partial: x.flags&endsItself != 0,
		}, x, &r)
	}
	return reply{later: true}
}

// openStream takes the connection over and sends the head.
func (l *loop) openStream(s *eventStream, x *exchange, r *reply) {
	c, m := s.conn, x.meta
	m.flags |= wantsClose
	c.stream, c.closing = s, true // what the client still sends is thrown away
	if codec := x.conn.codecs.stream; codec != coding.None {
		s.compressor = &streamCompressor{stream: s, coding: coding.Stream{Codec: codec}}
	}
	c.endIdleWait()
	c.net.LimitOutput(streamQueuedMax)
	c.beginChunks(&m, *r)
	c.net.Hold(-1) // the client's end of stream is the end of this one
	c.net.Watch(false)
	if c.paused {
		c.paused = false
		c.net.Resume()
	}
	c.setDeadline()
	l.counters.Streams.Add(1)
	s.wroteAt, s.takenAt = l.net.Now(), l.net.Now()
	if s.sse {
		s.write(retryField)
	}
	s.setHeartbeat()
	if x.owned && s.revoked() { // tokens may have changed while another loop had it
		s.end()
		return
	}
	s.source.more(l, s)
	if l.draining || l.broker.Removed() || s.lostLeader() { // perhaps since another loop decided on this stream
		s.end()
	}
}

var (
	retryField = []byte("retry: 1000\n\n")
	comment    = []byte(":\n\n")
	padding    = []byte(" ")
)

// full reports that nothing more should be written now. Once the output has drained, more is called.
func (s *eventStream) full() bool { return s.over || s.conn.net.Full() || s.compressor.busy() }

// ready reports that the source should make its next chunk.
func (s *eventStream) ready() bool { return !s.busy && !s.full() }

// write sends p, whole events or lines, as one chunk.
func (s *eventStream) write(p []byte) {
	if s.over || len(p) == 0 {
		return
	}
	if s.compressor != nil {
		s.compressor.addPooled(append(s.conn.loop.server.broker.Buffers().Get(len(p)), p...))
		return
	}
	s.conn.net.Reserve(len(p) + chunkBytesMax)
	s.writeChunk(p, s.conn.net.Write)
	if !s.busy { // else p is a heartbeat, and the memory is for the next chunk
		s.conn.memory.queued(len(p), nil)
	}
}

// writePooled is write for a buffer of the pool.
func (s *eventStream) writePooled(p []byte) {
	switch {
	case s.over || len(p) == 0:
	case s.compressor != nil:
		s.compressor.addPooled(p)
	default:
		s.writeChunk(p, s.conn.writePooled)
		s.conn.memory.queued(len(p), nil)
	}
}

// lend is write for text that others send too. done is called when s needs it no more.
func (s *eventStream) lend(p []byte, done func()) {
	if s.compressor != nil {
		s.compressor.add(plainChunk{text: p, done: done})
		return
	}
	s.writeChunk(p, s.conn.net.Lend)
	s.conn.loop.broker.AfterSent(s.conn.net, done)
}

func (s *eventStream) noteWrite(p []byte) {
	s.wroteAt, s.padded = s.conn.loop.net.Now(), p[len(p)-1] == ' '
}

func (s *eventStream) writeChunk(p []byte, write func([]byte)) {
	c := s.conn.net
	before := c.Queued()
	s.noteWrite(p)
	s.conn.writeChunk(nil, p, write)
	s.given += uint64(c.Queued() - before)
}

// pad sends a space, which becomes part of the next line. JSON parsers skip it, whereas an empty line is an error to
// most readers of lines, and any value would be taken for a message.
func (s *eventStream) pad() { s.write(padding) }

// offload is responseMemory.offload for a chunk, which is never refused. done is not called if the stream is over by
// then.
func (s *eventStream) offload(text renderJob, done func(error)) {
	s.busy = true
	_ = s.conn.memory.offload(s.conn.loop, text, func(err error) {
		s.busy = false
		if !s.over {
			done(err)
		}
		s.resume()
	})
}

// awaitMemory is for a chunk that has not even had memory for its first message. It returns false if that is one to
// share.
func (s *eventStream) awaitMemory() bool {
	if s.conn.memory.need > ownChunkBytesMax {
		return false
	}
	s.busy = true
	s.conn.memory.await(s.conn.loop, func() {
		s.busy = false
		s.resume()
	})
	return true
}

// resume goes on after a wait, and gives back the memory that is of no use by now.
func (s *eventStream) resume() {
	s.notify()
	if !s.busy {
		s.conn.memory.release()
	}
}

// notify is for a source's subscription.
func (s *eventStream) notify() {
	if s.ready() {
		s.source.more(s.conn.loop, s)
	}
}

// complete is end for a stream that has sent all that was asked for.
func (s *eventStream) complete() {
	if s.partial && !s.over {
		s.partial, s.padded = false, false
	}
	s.end()
}

// completeWith is complete with header lines after the last chunk. Only a stream that is not compressed has any.
func (s *eventStream) completeWith(trailer string) {
	if trailer == "" || s.over || s.compressor != nil || !s.conn.response.chunked {
		s.complete()
		return
	}
	s.close(s.conn.loop)
	s.conn.net.Write([]byte("0\r\n" + trailer + "\r\n"))
	s.conn.net.CloseWhenSent()
}

// end ends the answer in good order. A partial one breaks off instead, or it would pass for a whole export.
func (s *eventStream) end() {
	if s.over {
		return
	}
	if s.padded { // spaces alone would be a last line that is not JSON
		s.fail(wire.ErrStreamEnded)
		return
	}
	s.close(s.conn.loop)
	if s.compressor != nil {
		s.compressor.add(plainChunk{last: !s.partial, done: s.endResponse})
	} else {
		s.endResponse()
	}
}

func (s *eventStream) endResponse() {
	if s.conn.response.chunked && !s.partial {
		s.conn.net.Write(lastChunk)
	}
	s.conn.net.CloseWhenSent()
}

// fail is end after an event, or a line, that says why.
func (s *eventStream) fail(err error) {
	s.write(appendFailure(nil, err, s.sse))
	s.end()
}

func appendFailure(b []byte, err error, sse bool) []byte {
	if sse {
		b = append(b, "event: error\ndata: "...)
	}
	b = append(wire.From(err).AppendJSON(b), '\n')
	if sse {
		b = append(b, '\n')
	}
	return b
}

// close is the end, on our side of the connection.
func (s *eventStream) close(l *loop) {
	if s.over {
		return
	}
	s.over = true
	l.broker.StopTimer(&s.timer)
	l.counters.Streams.Add(-1)
	s.conn.stream = nil
	if p := s.awaited; p != nil {
		s.awaited = nil
		s.conn.memory.release()
		p.leave(s)
	}
	s.source.gone(l)
}

// streamStallNs is for how long the client of a stream may read nothing.
func (s *Server) streamStallNs() int64 { return max(s.options.IdleNs, int64(streamStallMin)) }

// tick is the heartbeat. It closes a client that has left pending output unread for the idle timeout.
func (s *eventStream) tick(at int64) {
	l := s.conn.loop
	if taken := s.given - min(s.given, uint64(s.conn.net.Queued())); taken != s.taken || taken == s.given {
		s.taken, s.takenAt = taken, at
	}
	if at-s.takenAt >= l.server.streamStallNs() {
		s.conn.net.Abort()
		return
	}
	if s.lifeLeft() <= 0 {
		s.moveID(l)
		s.end()
		return
	}
	if at-s.wroteAt >= int64(heartbeatEvery) && !s.full() {
		s.heartbeat(l)
	}
	s.setHeartbeat()
}

// heartbeat keeps proxies from cutting a quiet stream. A query needs none: it reports its progress.
func (s *eventStream) heartbeat(l *loop) {
	s.wroteAt = l.net.Now()
	if s.sse {
		id := s.movedID(l) // first, because any write makes a compressed stream full
		s.write(comment)
		s.write(id)
	} else if source, ok := s.source.(lineSource); ok {
		source.heartbeat(l)
	}
}

// moveID tells the client how far its filter has come. Besides heartbeats, an end does so if the client will resume.
func (s *eventStream) moveID(l *loop) { s.write(s.movedID(l)) }

func (s *eventStream) movedID(l *loop) []byte {
	if source, ok := s.source.(filteringSource); ok && s.sse && !s.full() {
		return source.skippedTo(l)
	}
	return nil
}

// endStreams ends this loop's streams for which ended returns true.
func (l *loop) endStreams(ended func(*eventStream) bool) {
	for c := range l.conns {
		if s := c.stream; s != nil && ended(s) {
			s.moveID(l)
			s.end()
		}
	}
}

func everyStream(*eventStream) bool { return true }

// lostLeader reports that the client reads only from the leader, and this node has lost leadership.
func (s *eventStream) lostLeader() bool { return s.consistent && !s.conn.loop.broker.Leads(s.of) }

// lifeLeft is how long the stream's credential lets it go on, up to the time between two heartbeats.
func (s *eventStream) lifeLeft() time.Duration {
	return min(heartbeatEvery, auth.TimeLeft(s.endsMs, s.conn.loop.server.broker.Options().Clock))
}

// setHeartbeat sets the timer for the next heartbeat, the next look at the client's progress, or the credential's end.
func (s *eventStream) setHeartbeat() {
	l := s.conn.loop
	from := l.net.Now()
	if !s.full() {
		from = s.wroteAt
	}
	l.broker.SetTimer(&s.timer, min(from+int64(heartbeatEvery), l.net.Now()+int64(s.lifeLeft())), s.tick)
}
