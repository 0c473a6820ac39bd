package api

import (
	"slices"

	"ayder/api/coding"
	"ayder/broker"
)

// streamCompressor stands between an eventStream and its connection. A worker compresses one part at a time, and the
// next only once the kernel has taken that. The source pauses until all is sent, so nothing waits for more text.
type streamCompressor struct {
	stream *eventStream
	coding coding.Stream
	queue  []plainChunk // the first is being compressed or sent
	timer  broker.Timer // for a client that does not read; the stream's own stops before the last chunks are sent
}

type plainChunk struct {
	text []byte
	last bool   // it completes the body
	done func() // is called when text is sent, or the client has gone
}

func (z *streamCompressor) busy() bool { return z != nil && len(z.queue) > 0 }

func (z *streamCompressor) add(chunk plainChunk) {
	if len(chunk.text) > 0 {
		z.stream.noteWrite(chunk.text)
	}
	if z.queue = append(z.queue, chunk); len(z.queue) == 1 {
		z.compressPart()
	}
}

// addPooled takes over a buffer of the pool, and the memory that the stream has reserved for it.
func (z *streamCompressor) addPooled(text []byte) {
	s, b := z.stream, z.stream.conn.loop.server.broker
	claim := b.ClaimMemory(s.conn.memory.token)
	claim.Resize(len(text))
	if !s.busy { // else text is a heartbeat, and the memory is for the next chunk
		s.conn.memory.release()
	}
	z.add(plainChunk{text: text, done: func() {
		b.Buffers().Put(text)
		claim.Release()
	}})
}

func (z *streamCompressor) compressPart() {
	l, chunk := z.stream.conn.loop, z.queue[0]
	part := chunk.text[:min(len(chunk.text), compressedPartBytes)]
	z.queue[0].text = chunk.text[len(part):]
	var out []byte
	l.broker.Render(func(broker.Reader) error {
		buffers := l.server.broker.Buffers()
		out = buffers.Fit(z.coding.Append(buffers.Get(coding.Bound(len(part))), part, chunk.last))
		return nil
	}, func(error) {
		l.countCompressed(len(part), len(out))
		z.send(out)
	})
}

func (z *streamCompressor) send(out []byte) {
	c, l := z.stream.conn, z.stream.conn.loop
	claim := l.server.broker.ClaimMemory(c.memory.token)
	claim.Resize(len(out))
	c.writeChunk(nil, out, c.writePooled)
	l.broker.SetTimer(&z.timer, l.net.Now()+l.server.streamStallNs(), func(int64) { c.net.Abort() })
	l.broker.AfterSent(c.net, func() {
		claim.Release()
		l.net.Post(z.sent)
	})
}

func (z *streamCompressor) sent() {
	c := z.stream.conn
	c.loop.broker.StopTimer(&z.timer)
	if chunk := z.queue[0]; len(chunk.text) == 0 || c.gone() {
		z.queue = slices.Delete(z.queue, 0, 1)
		chunk.done()
	}
	if z.busy() {
		z.compressPart()
	} else {
		z.stream.notify()
	}
}
