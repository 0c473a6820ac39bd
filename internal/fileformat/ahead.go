package fileformat

import (
	"bytes"
	"io"
	"time"
)

// aheadBytes is how much of a table is checked before its first row is handed out.
const aheadBytes = 64 << 10

// readAhead returns the start of r, whether that is all of it, and a reader of all of it. Unless wait is 0, it returns
// that long after the first bytes at the latest. An error of r is left to the reader.
func readAhead(r io.Reader, wait time.Duration) (start []byte, isAll bool, all io.Reader) {
	var timeout <-chan time.Time
	for len(start) < aheadBytes {
		next := &pendingRead{done: make(chan struct{})}
		size := min(max(len(start), 4<<10), aheadBytes-len(start))
		if wait == 0 {
			next.fill(fullReader{r}, size)
		} else {
			go next.fill(r, size)
		}
		select {
		case <-next.done:
		case <-timeout:
			return start, false, io.MultiReader(bytes.NewReader(start), next)
		}
		start = append(start, next.data...)
		next.data = nil
		if next.err != nil {
			return start, next.err == io.EOF, io.MultiReader(bytes.NewReader(start), next)
		}
		if timeout == nil && wait > 0 {
			timeout = time.After(wait)
		}
	}
	return start, false, io.MultiReader(bytes.NewReader(start), r)
}

// pendingRead is one read that may still be under way. As a reader it returns the result of that, and then the rest.
type pendingRead struct {
	done chan struct{} // closed once the other fields are set
	data []byte
	err  error
	rest io.Reader
}

func (p *pendingRead) fill(r io.Reader, size int) {
	data := make([]byte, size)
	n, err := r.Read(data)
	p.data, p.err = data[:n], err
	p.rest = r
	close(p.done)
}

func (p *pendingRead) Read(b []byte) (int, error) {
	<-p.done
	switch {
	case len(p.data) > 0:
		n := copy(b, p.data)
		p.data = p.data[n:]
		return n, nil
	case p.err != nil:
		return 0, p.err
	}
	return p.rest.Read(b)
}
