package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"iter"
	"os"

	ayder "ayder/client"
)

// streamedHead begins a result that the server streams. A line for each row follows, with a comma before all but the
// first, and then the rest.
const streamedHead = `{"ok":true,"rows":[` + "\n"

// rowSpool keeps the rows of a streamed result in a temporary file. So a result of any size takes little memory, and
// none of it is printed before it is known to be whole.
type rowSpool struct {
	file *os.File // nil: the result was not streamed
	err  error    // of reading it
}

// readResult returns the body of a response, without the rows that it has spooled.
func (p *rowSpool) readResult(r *bufio.Reader) (_ []byte, err error) {
	p.close() // of an earlier attempt
	if head, _ := r.Peek(len(streamedHead)); string(head) != streamedHead {
		return ayder.ReadResult(r)
	}
	_, _ = r.Discard(len(streamedHead)) // which was peeked
	if p.file, err = os.CreateTemp("", "ayder-rows-"); err != nil {
		return nil, spoolError(err)
	}
	_ = os.Remove(p.file.Name()) // now, in case of a signal. Windows refuses, so close tries again
	w := bufio.NewWriter(p.file)
	for next := []byte{','}; string(next) == ","; next, _ = r.Peek(1) {
		line, err := r.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(line); err != nil {
			return nil, spoolError(err)
		}
	}
	if err := w.Flush(); err != nil {
		return nil, spoolError(err)
	}
	return ayder.ReadResult(io.MultiReader(bytes.NewReader([]byte(streamedHead)), r))
}

// spoolError hides the type of err, which could pass for a failure of the network.
func spoolError(err error) error {
	return fmt.Errorf("cannot keep the large result in a temporary file; set TMPDIR: %v", err)
}

// lines yields the spooled rows as they came. It may be called again.
func (p *rowSpool) lines() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if p.file == nil {
			return
		}
		for r := bufio.NewReader(io.NewSectionReader(p.file, 0, 1<<62)); ; {
			line, err := r.ReadBytes('\n')
			if err != nil && err != io.EOF {
				p.err = cmp.Or(p.err, spoolError(err))
			}
			if err != nil || !yield(line[:len(line)-1]) {
				return
			}
		}
	}
}

func (p *rowSpool) close() {
	if p.file != nil {
		_ = p.file.Close() // nothing of it is needed any more
		_ = os.Remove(p.file.Name())
		p.file = nil
	}
}

// all yields the rows of the result.
func (r *sqlResult) all() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for line := range r.spool.lines() {
			if !yield(bytes.TrimPrefix(line, []byte(","))) {
				return
			}
		}
		for _, row := range r.Rows {
			if !yield(row) {
				return
			}
		}
	}
}

// printWhole prints a result in JSON, on one line.
func (s *session) printWhole(body []byte, spool *rowSpool) error {
	var b []byte
	if rest, streamed := bytes.CutPrefix(body, []byte(streamedHead)); streamed {
		b, body = []byte(streamedHead[:len(streamedHead)-1]), rest
	}
	for line := range spool.lines() {
		if b = append(b, line...); len(b) >= printedChunkBytes {
			if err := s.printData(b); err != nil {
				return err
			}
			b = b[:0]
		}
	}
	return s.printData(append(append(b, bytes.TrimSpace(body)...), '\n'))
}
