package kafka

import (
	"encoding/binary"

	"ayder/internal/budget"
)

// An answer about a single partition ends with its records, and then in flexible versions with three bytes: the tags of
// the partition, the topic and the answer. Such records are collected where they are sent from, and never moved.

// emptyEndBytes is what follows the head if there are no records: their length in four bytes, or in one and the tags.
const emptyEndBytes = 4

// recordsAt returns where in a buffer of that size an answer's records are collected.
func (f *fetch) recordsAt(size int) int {
	if len(f.reads) != 1 {
		return f.frame
	}
	f.reads[0].to = f.reads[0].from // A read on the loop may have taken some records before it came to a file.
	head, _ := f.appendHead(nil, size)
	return len(head)
}

// appendHead appends what precedes so many bytes of a single partition's records.
func (f *fetch) appendHead(b []byte, records int) (_ []byte, flexible bool) {
	resp := f.response()
	resp.Topics[0].Partitions[0].RecordBatches = []byte{}
	empty := appendAnswer(nil, f.header.correlation, resp) // not in b, where it might reach into the records
	b = append(b, empty[:len(empty)-emptyEndBytes]...)
	if resp.IsFlexible() {
		return binary.AppendUvarint(b, uint64(records)+1), true
	}
	return binary.BigEndian.AppendUint32(b, uint32(records)), false
}

// encode takes over the empty buffer b, which has the records at recordsAt, and returns the answer in one that fits it.
// Within b they move only towards its start.
func (f *fetch) encode(b []byte, buffers *budget.Buffers) []byte {
	if len(f.reads) != 1 {
		if size := f.frame + len(f.out); size < cap(b)/2 { // or Fit would copy them a second time
			defer buffers.Put(b)
			return appendAnswer(buffers.Get(size), f.header.correlation, f.response())
		}
		return buffers.Fit(appendAnswer(b, f.header.correlation, f.response()))
	}
	records := f.out[f.reads[0].from:f.reads[0].to]
	b, flexible := f.appendHead(b, len(records))
	if at := len(b); len(records) > 0 && &b[:at+1][at] == &records[0] {
		b = b[:at+len(records)]
	} else {
		b = append(b, records...)
	}
	if flexible {
		b = append(b, 0, 0, 0)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-sizeBytes))
	return buffers.Fit(b)
}
