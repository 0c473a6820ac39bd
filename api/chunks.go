package api

import "strconv"

// chunkedResponse says how the response that a connection is sending in parts is framed, and how it ends.
type chunkedResponse struct {
	chunked bool // else the client speaks HTTP/1.0, and the end of the connection is the end of the body
	closes  bool
}

var (
	crlf      = []byte("\r\n")
	lastChunk = []byte("0\r\n\r\n")
)

// chunkBytesMax is what a chunk has besides its data.
const chunkBytesMax = len("ffffffff\r\n\r\n")

// beginChunks sends the head of a response whose length is not known yet. It must be the only one that is pending.
func (c *conn) beginChunks(m *meta, r reply) {
	head := *m
	if head.flags&isHTTP10 != 0 {
		head.flags |= wantsClose
	}
	c.response = chunkedResponse{chunked: head.flags&isHTTP10 == 0, closes: head.flags&wantsClose != 0}
	r.status, r.endless = 200, true
	c.net.SetBuffer(c.loop.responder.render(c.net.Reserve(headBytesTypical), &head, 0, &r))
}

// writeChunk sends prefix and p, which are not both empty. write queues p.
func (c *conn) writeChunk(prefix, p []byte, write func([]byte)) {
	if c.response.chunked {
		size := uint64(len(prefix) + len(p))
		c.net.SetBuffer(append(strconv.AppendUint(c.net.Reserve(chunkBytesMax), size, 16), crlf...))
	}
	c.net.Write(prefix)
	write(p)
	if c.response.chunked {
		c.net.Write(crlf)
	}
}

// endChunks ends the response, after which the connection takes its next request.
func (c *conn) endChunks() {
	if c.gone() {
		return
	}
	c.endIdleWait()
	c.memory.release()
	if c.response.chunked {
		c.net.Write(lastChunk)
	}
	c.answered(c.response.closes)
}

// breakChunks ends the response so that the client sees that some of it is missing.
func (c *conn) breakChunks() {
	c.response = chunkedResponse{closes: true}
	c.endChunks()
}
