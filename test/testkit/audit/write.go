// Package audit compares a server's responses with what its log holds afterwards.
//
// An acknowledged write is in the log once, whole, at the offset that the response gave. A refused write is not there.
// An unanswered write is there once and whole, or not at all.
package audit

import "fmt"

// Write is one produce request. An audit calls Saw for each of its messages in the log, in log order, and then Check.
type Write struct {
	Partition int
	Lines     uint16 // messages in the request
	Acked     bool
	Refused   bool   // the answer promised that it had no effect
	Offset    uint64 // of the first message, if Acked

	found uint16 // lines seen so far
	at    uint64 // where line 0 was seen
}

// Saw notes that a line of the request is at an offset, or says why it must not be there.
func (w *Write) Saw(partition int, offset uint64, line uint16) error {
	if partition != w.Partition {
		return fmt.Errorf("sent to partition %d, found in partition %d", w.Partition, partition)
	}
	if w.found == 0 {
		w.at = offset
	}
	if line != w.found || offset != w.at+uint64(line) {
		return fmt.Errorf("line %d at offset %d comes after %d lines at offset %d: a duplicate or a torn batch",
			line, offset, w.found, w.at)
	}
	w.found++
	return nil
}

// Check compares the answer with what was seen.
func (w *Write) Check() error {
	switch {
	case w.found == 0 && w.Acked:
		return fmt.Errorf("acknowledged at offset %d, LOST", w.Offset)
	case w.found == 0:
		return nil
	case w.Refused:
		return fmt.Errorf("refused, found at offset %d", w.at)
	case w.found != w.Lines:
		return fmt.Errorf("%d of %d lines are there", w.found, w.Lines)
	case w.Acked && w.at != w.Offset:
		return fmt.Errorf("acknowledged at offset %d, found at %d", w.Offset, w.at)
	}
	return nil
}

// Found reports whether the request's first message was seen, and where.
func (w *Write) Found() (offset uint64, ok bool) { return w.at, w.found > 0 }

// Reset forgets what was seen, before the log is read again.
func (w *Write) Reset() { w.found = 0 }
