package kafka

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each request and response is a size followed by that many bytes: a header, which kmsg leaves to its users, and a
// body.
//
//	request  key i16 | version i16 | correlation id i32 | client id, a string or null | tags, if flexible | body
//	answer   correlation id i32 | tags, if flexible | body

const (
	sizeBytes      = 4
	headerBytesMin = 10
)

// header is the beginning of a request.
type header struct {
	key         kmsg.Key
	version     int16
	correlation int32
	arrivalTimes
	began int64 // the loop's time when the whole request was there
	bytes int   // of the whole request
}

// readHeader wants headerBytesMin bytes.
func readHeader(b []byte) header {
	be := binary.BigEndian
	return header{
		key: kmsg.Key(be.Uint16(b)), version: int16(be.Uint16(b[2:])), correlation: int32(be.Uint32(b[4:])),
	}
}

// splitRequest finds the client's id and the body of a request, and sets the version of req.
func splitRequest(b []byte, req kmsg.Request) (client, body []byte, ok bool) {
	req.SetVersion(readHeader(b).version)
	r := reader{rest: b[8:]}
	client = r.take(r.length(2))
	r.flexible = req.IsFlexible()
	r.skipTags()
	return client, r.rest, !r.failed
}

// appendAnswer appends the answer to a request, with its size.
func appendAnswer(b []byte, correlation int32, resp kmsg.Response) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint32(append(b, 0, 0, 0, 0), uint32(correlation))
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) { // which a client reads before it knows versions
		b = append(b, 0)
	}
	b = resp.AppendTo(b)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-sizeBytes))
	return b
}

// plausibleProduce reports whether the body of a Produce has as many topics and partitions as it says, and not too
// many. kmsg allocates what a count asks for if there are a few bytes for each: gigabytes, in a request of this size.
// The names of its topics are limited too, because the answer repeats them and waits outside the budget for uploads.
func plausibleProduce(body []byte, req *kmsg.ProduceRequest) bool {
	r := reader{rest: body, flexible: req.IsFlexible()}
	entries := 0
	names := 0
	more := func() bool {
		entries++
		r.failed = r.failed || entries > produceEntriesMax
		return !r.failed
	}
	if req.Version >= produceVersionMin {
		r.take(r.length(2)) // the transaction's id
	}
	r.take(2 + 4) // acks and timeout
	for topics := r.length(4); topics > 0 && more(); topics-- {
		names += len(r.take(r.length(2)))
		for partitions := r.length(4); partitions > 0 && more(); partitions-- {
			r.take(4)
			r.take(r.length(4))
			r.skipTags()
		}
		r.skipTags()
	}
	r.skipTags()
	return !r.failed && names <= requestBytesMax
}

// reader steps over the fields of a request.
type reader struct {
	rest     []byte
	flexible bool
	tags     int
	failed   bool
}

func (r *reader) take(n int) []byte {
	if n > len(r.rest) {
		r.failed = true
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) uvarint() int {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v >= 1<<31 {
		r.failed = true
		return 0
	}
	r.rest = r.rest[n:]
	return int(v)
}

// length reads that of a string or an array, which has size bytes unless the version is flexible. Null is 0.
func (r *reader) length(size int) (n int) {
	if r.flexible {
		return max(r.uvarint()-1, 0)
	}
	b := r.take(size)
	if len(b) == 0 || b[0] >= 0x80 {
		return 0
	}
	for _, c := range b {
		n = n<<8 | int(c)
	}
	return n
}

func (r *reader) skipTags() {
	if !r.flexible {
		return
	}
	for count := r.uvarint(); count > 0 && !r.failed; count-- {
		r.uvarint()
		r.take(r.uvarint())
		r.tags++
		r.failed = r.failed || r.tags > produceEntriesMax
	}
}
