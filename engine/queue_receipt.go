package engine

import (
	"bytes"
	"strconv"

	"ayder/internal/record"
)

// Receipt names one delivery of a message to a queue group. No two deliveries have the same.
type Receipt struct {
	Queue uint64 // the group's id
	QueueRef
	Delivery uint32 // from 1; unlike an attempt, one that was released counts too
}

// AppendTo appends the receipt as text that needs no escaping in a URL or in JSON.
func (r Receipt) AppendTo(b []byte) []byte {
	for _, n := range [...]uint64{r.Queue, uint64(r.Stream.Topic), uint64(r.Stream.Partition), r.Offset} {
		b = append(strconv.AppendUint(b, n, 36), '-')
	}
	return strconv.AppendUint(b, uint64(r.Delivery), 36)
}

// ParseReceipt reads what AppendTo wrote.
func ParseReceipt(text []byte) (r Receipt, ok bool) {
	var n [5]uint64
	for i, bits := range [...]int{64, 32, 32, 64, 32} {
		field, rest, more := bytes.Cut(text, []byte("-"))
		var err error
		if n[i], err = strconv.ParseUint(string(field), 36, bits); err != nil || more != (i < len(n)-1) {
			return r, false
		}
		text = rest
	}
	stream := record.Stream{Topic: uint32(n[1]), Partition: uint32(n[2])}
	return Receipt{n[0], QueueRef{stream, n[3]}, uint32(n[4])}, true
}
