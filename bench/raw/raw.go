// Package raw is a connection on which a benchmark speaks a text protocol by hand, so that no server pays for a dearer
// client than another's.
package raw

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"
)

// readBytes holds the responses to a pipeline of small requests.
const readBytes = 32 << 10

// Conn does nothing after an error, and Err says why. What it has read is valid until the next read.
type Conn struct {
	net.Conn
	Out  []byte // what the next Send begins with
	Err  error
	in   *bufio.Reader
	body []byte
}

// Dial connects for at most half an hour.
func Dial(addr string) (*Conn, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, in: bufio.NewReaderSize(c, readBytes)}, c.SetDeadline(time.Now().Add(30 * time.Minute))
}

// Add appends to Out.
func (c *Conn) Add(parts ...string) {
	for _, part := range parts {
		c.Out = append(c.Out, part...)
	}
}

// Send writes Out and parts at once.
func (c *Conn) Send(parts ...string) {
	c.Add(parts...)
	if c.Err == nil {
		_, c.Err = c.Write(c.Out)
	}
	c.Out = c.Out[:0]
}

// Line reads a line, and returns it without its end.
func (c *Conn) Line() (line []byte) {
	if c.Err == nil {
		line, c.Err = c.in.ReadSlice('\n')
	}
	return bytes.TrimRight(line, "\r\n")
}

// Sized returns as many bytes as size says in decimal, and skips some more behind them.
func (c *Conn) Sized(size []byte, more int) []byte {
	n, err := strconv.ParseUint(string(size), 10, 30)
	if c.Err = cmp.Or(c.Err, err); c.Err != nil {
		return nil
	}
	c.body = slices.Grow(c.body[:0], int(n)+more)[:int(n)+more]
	_, c.Err = io.ReadFull(c.in, c.body)
	return c.body[:n]
}

// HTTPBody reads a response that has a Content-Length, whatever its status.
func (c *Conn) HTTPBody() []byte {
	size := make([]byte, 0, 8)
	for line := c.Line(); len(line) > 0; line = c.Line() {
		if text, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			size = append(size, text...)
		}
	}
	return c.Sized(size, 0)
}

// Want sets Err unless got contains text.
func (c *Conn) Want(got []byte, text string) {
	if c.Err == nil && !bytes.Contains(got, []byte(text)) {
		c.Err = fmt.Errorf("%q came instead of %q", got, text)
	}
}
