package eval

import (
	"time"

	"ayder/broker/problem"
	"ayder/internal/rowtext"
	"ayder/netpoll"
	"ayder/query"
)

// rowRenderer puts the rows of a result into a format, a part at a time.
type rowRenderer struct {
	format    string
	separator string // between the rows of JSON
	csv       *rowtext.CSV
	hasRows   bool
}

// appendHead appends the header of CSV.
func (r *rowRenderer) appendHead(b []byte, columns []string) []byte {
	if r.format != RowsAsCSV && r.format != RowsAsSpreadsheet {
		return b
	}
	r.csv = rowtext.NewCSV(columns, r.format == RowsAsSpreadsheet)
	return r.csv.AppendHeader(b)
}

func (r *rowRenderer) appendRow(b, row []byte) []byte {
	switch {
	case r.csv != nil:
		return r.csv.AppendRow(b, row)
	case r.format == RowsAsNDJSON:
		return append(append(b, row...), '\n')
	case r.hasRows:
		b = append(b, ',')
	}
	r.hasRows = true
	return append(append(b, row...), r.separator...)
}

// rowStream sends a result while it is made. Each chunk is whole lines, also in JSON, as a follower forwards them.
//
// While it waits for its client it has no turn, and another worker has its place. What it holds then is in QueryMemory,
// which so bounds the number of streams.
type rowStream struct {
	rowRenderer
	task  *Task
	plan  *query.Select
	send  func(chunk []byte) (taken <-chan struct{})
	chunk []byte
	begun bool
}

var errSlowReader = problem.Truncated.With("the client has not taken the result within %v; read it faster, or in "+
	"several queries", streamWaitMax).WithLimit("time")

// write sends these rows, but for the last few.
func (s *rowStream) write(rows *query.Rows) error {
	if err := s.task.lookupErr(); err != nil {
		return err
	}
	if !s.begun {
		s.task.heldBytes = max(0, s.task.heldBytes-rows.Bytes()) // no response will be a copy of them
		if !s.task.reserve(streamBytes) {
			return s.task.truncated("memory", smallerSelect(s.plan, "memory"))
		}
		s.begun, s.separator = true, "\n"
		if s.format == RowsAsJSON {
			s.chunk = append(s.task.beginAnswer(), "\"rows\":[\n"...)
		}
		s.chunk = s.appendHead(s.chunk, rows.Columns)
	}
	for row := range rows.All() {
		if s.chunk = s.appendRow(s.chunk, row); len(s.chunk) >= streamChunkBytes {
			if err := s.flush(); err != nil {
				return err
			}
			if s.csv != nil && !s.task.hasTime() { // with very many columns, small rows take long
				return s.task.truncated("time", "")
			}
		}
	}
	return nil
}

// flush sends the chunk, and waits until the client can take another. That time is not the query's.
func (s *rowStream) flush() (err error) {
	s.task.ahead.shed() // the client may take minutes
	s.task.pause()
	t, began := s.task, netpoll.Now()
	t.worker.leave(func() {
		select {
		case <-s.send(s.chunk):
			err = t.ctx.Err()
		case <-t.ctx.Done():
			err = t.ctx.Err()
		case <-time.After(streamWaitMax - t.waited):
			err = errSlowReader
		}
	})
	t.waited += time.Duration(netpoll.Now() - began)
	if s.chunk = s.chunk[:0]; cap(s.chunk) > 2*streamChunkBytes {
		s.chunk = nil
	}
	return err
}
