// Package kafkawire is a Kafka client at the level of single requests, for tests and tools. It encodes and decodes with
// kmsg, and so shares no code with the server's package recordbatch.
package kafkawire

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	lengthEnd = 12 // a batch's length counts the bytes after it
	crcEnd    = 21 // and so does its checksum
)

// Encode frames a request, in the version that it has.
func Encode(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, 7)
}

// Receive reads the response to a request.
func Receive[R kmsg.Response](conn io.Reader, req kmsg.Request) (R, error) {
	resp := req.ResponseKind().(R)
	var head struct{ Size, CorrelationID uint32 }
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return resp, err
	}
	body := make([]byte, head.Size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return resp, err
	}
	if resp.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		body = body[1:] // the header's tagged fields
	}
	return resp, resp.ReadFrom(body)
}

// Ask sends a request and reads its response.
func Ask[R kmsg.Response](conn io.ReadWriter, req kmsg.Request) (resp R, err error) {
	if _, err := conn.Write(Encode(req)); err != nil {
		return resp, err
	}
	return Receive[R](conn, req)
}

// EncodeBatch completes a batch with uncompressed records. The caller sets its times and its producer.
func EncodeBatch(b kmsg.RecordBatch, records ...kmsg.Record) []byte {
	b.Magic = 2
	b.NumRecords = int32(len(records))
	b.LastOffsetDelta = int32(len(records) - 1)
	for i, r := range records {
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1) // a length of 0 takes one byte
		b.Records = r.AppendTo(b.Records)
	}
	return Seal(b.AppendTo(nil))
}

// Seal sets the length and the checksum of a batch, and returns it.
func Seal(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[lengthEnd-4:], uint32(len(batch)-lengthEnd))
	binary.BigEndian.PutUint32(batch[crcEnd-4:], checksum(batch))
	return batch
}

func checksum(batch []byte) uint32 {
	return crc32.Checksum(batch[crcEnd:], crc32.MakeTable(crc32.Castagnoli))
}

// Record is a record with the offset and the time that follow from its batch.
type Record struct {
	kmsg.Record
	Offset, TimeMs int64
}

// DecodeBatches verifies and decodes the uncompressed batches of a fetch.
func DecodeBatches(batches []byte) (all []Record, err error) {
	for len(batches) > 0 {
		var b kmsg.RecordBatch
		if b.ReadFrom(batches) != nil || uint32(b.CRC) != checksum(batches[:lengthEnd+b.Length]) {
			return nil, errors.New("a record batch is corrupt")
		}
		for batches = batches[lengthEnd+b.Length:]; len(b.Records) > 0; {
			var r kmsg.Record
			if err := r.ReadFrom(b.Records); err != nil {
				return nil, err
			}
			size, n := binary.Varint(b.Records)
			b.Records = b.Records[n+int(size):]
			all = append(all, Record{r, b.FirstOffset + int64(r.OffsetDelta), b.FirstTimestamp + r.TimestampDelta64})
		}
	}
	return all, nil
}

// EndOf is the offset behind the last whole batch of a fetch. It looks at no record.
func EndOf(batches []byte) (end int64) {
	const (
		lengthAt    = 8
		lengthEnd   = 12
		lastDeltaAt = 23
	)
	for be := binary.BigEndian; len(batches) >= lengthEnd; {
		size := lengthEnd + int(be.Uint32(batches[lengthAt:]))
		if size > len(batches) {
			break
		}
		end, batches = int64(be.Uint64(batches))+int64(be.Uint32(batches[lastDeltaAt:]))+1, batches[size:]
	}
	return end
}
