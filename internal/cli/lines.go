package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"unicode/utf8"

	"ayder/internal/textfile"
)

// lineSource reads lines and hands them out. It has one producer and one consumer.
//
// A batch is whatever is available, so slow input (someone typing) is sent line by line and a fast one in full batches;
// reading and sending overlap. A last line without a newline counts; an empty line is an empty message; a carriage
// return is part of its line, unless the input is text.
type lineSource struct {
	ctx    context.Context // ends by stop; an interrupt ends the input, and what was read is still handed out
	stop   context.CancelFunc
	lines  chan []byte
	failed error // set before lines is closed
	kept   []byte

	text    bool        // the input is converted to plain UTF-8
	windows atomic.Bool // it is not, but the reader has seen a file that looks as if it should be
}

func newLineSource(text bool) *lineSource {
	s := &lineSource{text: text, lines: make(chan []byte, batchesAhead*batchLines)}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// read reads all inputs and ends.
func (s *lineSource) read(inputs func(use func(name string, r io.Reader) error) error) {
	s.failed = inputs(s.readOne)
	close(s.lines)
}

func (s *lineSource) readOne(name string, r io.Reader) (err error) {
	if s.text {
		if r, err = textfile.NewReader(r); err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
	}
	scanner := bufio.NewScanner(r)
	scanner.Buffer(make([]byte, 64<<10), lineBytesMax)
	scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if i := bytes.IndexByte(data, '\n'); i >= 0 {
			return i + 1, data[:i], nil
		}
		if atEOF && len(data) > 0 && scanner.Err() == nil { // after an error it is half a line
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	number := 1
	for ; scanner.Scan(); number++ {
		line := scanner.Bytes()
		plain := textfile.TrimBOM(bytes.TrimSuffix(line, []byte("\r"))) // in joined files, any line may have a mark
		switch {
		case s.text && !utf8.Valid(plain):
			return notUTF8(name, number)
		case s.text && bytes.ContainsRune(bytes.TrimSpace(plain), '\r') && !json.Valid(plain):
			return fmt.Errorf(`%s has lines that end with a carriage return alone; tr '\r' '\n' converts them`, name)
		case s.text:
			line = plain
		case number == 1 && (len(plain) < len(line) || textfile.LooksWide(line)):
			s.windows.Store(true)
		}
		select {
		case s.lines <- bytes.Clone(line):
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	if err := scanner.Err(); errors.Is(err, bufio.ErrTooLong) {
		return fmt.Errorf("line %d of %s is longer than %d bytes", number, name, lineBytesMax)
	} else if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// err is why reading ended before the end of the input; valid after an empty batch.
func (s *lineSource) err() error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	return s.failed
}

// batch returns up to most lines. It waits for the first, and for the rest only if full is set. An empty batch means
// the end of the input.
func (s *lineSource) batch(most int, full bool) (lines [][]byte) {
	size := 0
	for len(lines) < most {
		line, ok := s.next(full || len(lines) == 0)
		if !ok {
			break
		}
		if size += len(line); size > batchBytes && len(lines) > 0 {
			s.kept = line
			break
		}
		lines = append(lines, line)
	}
	return lines
}

// next is the next line; without wait only if it is there.
func (s *lineSource) next(wait bool) ([]byte, bool) {
	if line := s.kept; line != nil {
		s.kept = nil
		return line, true
	}
	if !wait && len(s.lines) == 0 {
		return nil, false
	}
	select {
	case line, ok := <-s.lines:
		return line, ok
	case <-s.ctx.Done():
		return nil, false
	}
}
