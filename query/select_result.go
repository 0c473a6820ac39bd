package query

import (
	"bytes"
	"iter"
	"slices"
)

// Rows is the result of a Program's run.
type Rows struct {
	Columns     []string // for *, the members in the order in which the rows have them
	Count       int      // with those that Limits.Stream has taken
	Truncated   bool     // a message was not looked at, or a row that the statement asks for had no space
	TruncatedBy string   // "memory", "time", "output", "columns"

	Scanned      int // messages of Streams
	Matched      int // rows that met WHERE
	Skipped      int // messages that do not decode, or have no time where one is needed
	FirstSkipped Skip
	Warnings     []string // of columns that no message has, skipped messages and unusable values

	text   []byte          // the rows that are here, each with a line feed
	counts []*selectCounts // of each block
}

// All yields each row that Limits.Stream has not taken before, as a JSON object on one line.
func (r *Rows) All() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for line := range bytes.Lines(r.text) {
			if !yield(line[: len(line)-1 : len(line)-1]) {
				return
			}
		}
	}
}

// Bytes is the size of those rows, with a byte between them.
func (r *Rows) Bytes() int { return len(r.text) }

const (
	// ResultColumnsMax bounds the names that * finds in the rows of a result.
	ResultColumnsMax = 100_000

	columnNameBytes  = 64       // of memory for such a name, besides its text
	streamedRowBytes = 64 << 10 // of rows that a stream gets at a time, once it has begun
)

// rowWriter takes the rows of a result in their final order. It keeps them up to the output limit, and from there on
// hands them to the stream.
//
// What a stream has taken cannot be changed. So if the run may start over, as a join does, or if the stream needs all
// names of * first, the run is a rehearsal: it drops the rows beyond the limit, and is followed by one that knows more.
type rowWriter struct {
	Rows
	bytesMax int
	stream   func(*Rows) error // may be nil
	cutBy    string            // the limit that has ended the rows

	streamed  bool
	rehearsal bool
	dropped   bool // rows, in a rehearsal

	starAt     int             // in Columns, where the next name that * finds belongs; -1: there is no *
	named      int             // columns that the statement names
	known      map[string]bool // the names in Columns
	nameBytes  int
	namesFixed bool // a rehearsal has found them
}

func newRowWriter(columns []Column, l *Limits) *rowWriter {
	w := &rowWriter{bytesMax: l.outputMax(), stream: l.Stream, known: map[string]bool{}}
	w.Columns = []string{}
	for _, c := range columns {
		if !c.isStar() {
			w.Columns, w.known[c.Name] = append(w.Columns, c.Name), true
		}
	}
	w.named, w.starAt = len(w.Columns), slices.IndexFunc(columns, func(c Column) bool { return c.isStar() })
	return w
}

// write copies a row, unless the rows have ended or end before it.
func (w *rowWriter) write(row []byte) error {
	if w.cutBy != "" {
		return nil
	}
	full := len(w.text) > 0 && len(w.text)+len(row) >= w.bytesMax
	if full && w.stream == nil {
		w.cutBy = "output"
		return nil
	}
	if err := w.noteNames(row); err != nil || w.cutBy != "" {
		return err
	}
	if w.dropped = w.dropped || (full && w.rehearsal); w.dropped {
		return nil
	}
	if full {
		if err := w.flush(); err != nil {
			return err
		}
	}
	w.text = append(append(slices.Grow(w.text, len(row)+1), row...), '\n')
	w.Count++
	return nil
}

// passOn is write for a subquery, whose rows are never kept.
func (w *rowWriter) passOn(row []byte, of *Message, pass func([]byte, *Message) bool) {
	switch {
	case w.cutBy != "":
	case w.rehearsal:
		w.dropped = true
	default:
		w.streamed = true
		if !pass(row, of) {
			w.cutBy = "output"
		}
	}
}

func (w *rowWriter) flush() error {
	err := w.stream(&w.Rows)
	w.streamed = true
	w.text, w.bytesMax = w.text[:0], min(w.bytesMax, streamedRowBytes)
	if cap(w.text) > 2*streamedRowBytes {
		w.text = nil
	}
	return err
}

// errInputChanged is for a run that has gone otherwise than its rehearsal.
var errInputChanged = badQuery("the statement", "cannot be finished, because messages were deleted while it ran; "+
	"run it again")

// noteNames adds the members of a row to the columns, in place of the first *.
func (w *rowWriter) noteNames(row []byte) error {
	if w.starAt < 0 {
		return nil
	}
	var more []string
	for quoted := range members(row) {
		name := unquoted(quoted)
		switch {
		case w.known[string(name)]:
			continue
		case w.namesFixed:
			return errInputChanged
		case len(w.known)-w.named == ResultColumnsMax:
			w.cutBy = "columns"
			return nil
		}
		more = append(more, string(name))
		w.known[more[len(more)-1]] = true
		w.nameBytes += columnNameBytes + len(name)
	}
	w.Columns = slices.Insert(w.Columns, w.starAt, more...)
	w.starAt += len(more)
	return nil
}

// takeNames makes w begin with the columns that a rehearsal has found.
func (w *rowWriter) takeNames(rehearsal *rowWriter) {
	w.Columns, w.starAt = rehearsal.Columns, rehearsal.starAt
	w.known, w.nameBytes = rehearsal.known, rehearsal.nameBytes
	w.namesFixed = rehearsal.cutBy == ""
}

// memoryBytes counts the rows twice, because the response is a copy of them.
func (w *rowWriter) memoryBytes() int { return cap(w.text) + len(w.text) + w.nameBytes }
