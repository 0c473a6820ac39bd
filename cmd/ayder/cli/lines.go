package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"ayder/internal/fileformat"
)

// lineSource reads the inputs and hands out each message as a line. It has one producer and one consumer.
//
// A batch is whatever is available, so slow input (someone typing) is sent line by line and a fast one in full batches;
// reading and sending overlap.
type lineSource struct {
	ctx    context.Context // ends by stop; an interrupt ends the input, and what was read is still handed out
	stop   context.CancelFunc
	lines  chan []byte
	failed error    // set before lines is closed
	kept   [][]byte // come before those in lines

	queuedBytes atomic.Int64  // in lines
	drained     chan struct{} // signals that those have fallen

	options  fileformat.Options
	warn     func(string)
	keyField string // if set, messages are handed out in envelopes
}

func newLineSource(options fileformat.Options, warn func(string)) *lineSource {
	s := &lineSource{options: options, warn: warn}
	s.lines, s.drained = make(chan []byte, batchesAhead*batchLines), make(chan struct{}, 1)
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// read reads all inputs and ends.
func (s *lineSource) read(inputs func(use func(name string, r io.Reader) error) error) {
	s.failed = inputs(s.readOne)
	close(s.lines)
}

func (s *lineSource) readOne(name string, r io.Reader) error {
	r, compression, err := fileformat.Unpack(r)
	options := s.options
	if compression != "" { // which shows by itself whether it is complete
		name, options.Growing = name+" ("+compression+")", false
	}
	if err == nil {
		err = fileformat.Scan(r, options, func(w string) { s.warn(name + ": " + w) }, s.put)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fileformat.ErrUnfinished):
		err = fmt.Errorf("%w (if it is, add --finished)", err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errors.New("it is cut off")
	}
	return fmt.Errorf("read %s: %w", name, err)
}

// put waits until the queue can take a line.
func (s *lineSource) put(number int, line []byte) (err error) {
	if s.keyField != "" && len(bytes.TrimSpace(line)) > 0 {
		if line, err = envelopeWithKey(line, s.keyField); err != nil {
			return fmt.Errorf("line %d %w", number, err)
		}
	}
	for s.queuedBytes.Load() > batchesAhead*batchBytes {
		select {
		case <-s.drained:
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	s.queuedBytes.Add(int64(len(line)))
	select {
	case s.lines <- bytes.Clone(line):
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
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
		size += len(line)
		if size > batchBytes && len(lines) > 0 {
			s.unread(line)
			break
		}
		lines = append(lines, line)
	}
	return lines
}

// next is the next line; without wait only if it is there.
func (s *lineSource) next(wait bool) ([]byte, bool) {
	if len(s.kept) > 0 {
		line := s.kept[0]
		s.kept = s.kept[1:]
		return line, true
	}
	if !wait && len(s.lines) == 0 {
		return nil, false
	}
	return s.receive(s.ctx)
}

// unread has lines come again, before all others.
func (s *lineSource) unread(lines ...[]byte) {
	if len(lines) > 0 { // Many may be kept already.
		s.kept = slices.Concat(lines, s.kept)
	}
}

// await waits for the next line until ctx ends, and reports whether there is one.
func (s *lineSource) await(ctx context.Context) bool {
	if len(s.lines) > 0 { // A line that is there counts even if ctx has ended.
		ctx = s.ctx
	}
	if len(s.kept) == 0 {
		if line, ok := s.receive(ctx); ok {
			s.unread(line)
		}
	}
	return len(s.kept) > 0
}

func (s *lineSource) receive(ctx context.Context) ([]byte, bool) {
	select {
	case line, ok := <-s.lines:
		s.queuedBytes.Add(-int64(len(line)))
		if len(s.drained) == 0 {
			s.drained <- struct{}{}
		}
		return line, ok
	case <-ctx.Done():
		return nil, false
	}
}
