package client

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"ayder/internal/binarypage"
	"ayder/internal/snappy"
)

// A large batch goes as one compressed row for each partition, in the form that the server stores and that consumers
// get. So its messages are compressed once. The division is only a guess: the server still places each key.

const (
	// shareBytesMin is the average size of the rows from which that pays. The server stores smaller ones uncompressed.
	shareBytesMin = 2 << 10
	// shareBytesEnough compresses almost as well as any larger row.
	shareBytesEnough = 32 << 10
	rowsSampleBytes  = 4 << 10

	recordHeadBytes = 8  // that a record usually takes in a row, besides its key, value and headers,
	storedHeadBytes = 24 // and in the server's log without compression
)

// rowOffer is what the server has last said about compressed rows for a topic. The zero value is no offer.
type rowOffer struct {
	header               string
	partitions, bytesMax int
	refusedAt            time.Time // by a gateway, or by a leader that has made no offer
}

// rowOffers are those of a client, by the path of a topic's batches.
type rowOffers struct{ byPath sync.Map }

func (all *rowOffers) of(q *Request) rowOffer {
	found, _ := all.byPath.Load(q.Path)
	o, _ := found.(rowOffer)
	return o
}

// note is told of each binary batch that is stored. Small ones are left out, so that their topics take no memory.
func (all *rowOffers) note(q *Request, resp *http.Response) {
	if q.batch.count < 2 || len(q.Body) < shareBytesMin {
		return
	}
	o, last := rowOffer{header: resp.Header.Get(binarypage.StoredOffer)}, all.of(q)
	if o.header == last.header || time.Since(last.refusedAt) < upgradeEvery {
		return
	}
	if _, err := fmt.Sscanf(o.header, binarypage.OfferFormat, &o.partitions, &o.bytesMax); err != nil {
		o.partitions = 0
	}
	all.byPath.Store(q.Path, o)
}

func (all *rowOffers) refused(q *Request) { all.byPath.Store(q.Path, rowOffer{refusedAt: time.Now()}) }

// rowEncoder has the memory for compressing one batch.
type rowEncoder struct {
	messages []binarypage.Message
	share    []uint32 // of each message
	ends     []int32  // of each share in order
	order    []int32  // the messages, by share

	records, places, rows, out []byte
}

var rowEncoders = sync.Pool{New: func() any { return new(rowEncoder) }}

// compressRows returns the batch of q in compressed rows, or nil if that is not possible or does not pay.
func compressRows(q *Request, o rowOffer) []byte {
	b, shares := q.batch, 1
	if b.keyed && q.Query.Has("route") {
		shares = o.partitions
	}
	if o.partitions <= 0 || b.count/2 < shares || len(q.Body)/shareBytesMin < shares ||
		len(q.Body) > min(o.bytesMax, trustedLengthMax) {
		return nil
	}
	e := rowEncoders.Get().(*rowEncoder)
	defer e.release()
	if !e.promises(q.Body, b.count) || !e.take(b) {
		return nil
	}
	e.divide(shares)
	e.out, e.rows = append(e.out[:0], make([]byte, binarypage.HeadBytes)...), e.rows[:0]
	start := int32(0)
	for _, end := range e.ends {
		if end > start {
			e.addRow(e.order[start:end])
		}
		start = end
	}
	binarypage.PutHead(e.out, e.rows)
	if len(e.out)+len(e.rows) >= len(q.Body) {
		return nil
	}
	return slices.Concat(e.out, e.rows)
}

func (e *rowEncoder) release() {
	clear(e.messages)
	rowEncoders.Put(e)
}

// promises reports whether, by a sample, the rows will shrink enough for the server to keep them.
func (e *rowEncoder) promises(body []byte, count int) bool {
	data := body[binarypage.HeadBytes : len(body)-count*binarypage.RowBytes]
	size := min(len(data), rowsSampleBytes)
	e.out = snappy.Encode(e.out[:0], data[(len(data)-size)/2:][:size])
	expected := float64(len(data))*float64(len(e.out))/float64(max(size, 1)) + float64(count*recordHeadBytes)
	return expected <= float64(len(data)+count*storedHeadBytes)*shrunkShareMax
}

// take reports whether records can express the messages of b: they have no delays, and all or none have a time.
func (e *rowEncoder) take(b *encodedBatch) bool {
	e.messages = slices.Grow(e.messages[:0], b.count)[:b.count]
	rows := b.binary.Messages()
	for i := range e.messages {
		m := &e.messages[i]
		rows.Take(m)
		if m.Has(binarypage.HasDelay) || (m.Flags^e.messages[0].Flags)&binarypage.NoTime != 0 || m.TimeMs >= 1<<63 {
			return false
		}
	}
	return true
}

// divide sorts the messages by partition. As in the server, those without a key follow the first that has one.
func (e *rowEncoder) divide(shares int) {
	count := len(e.messages)
	e.share, e.order = slices.Grow(e.share[:0], count)[:count], slices.Grow(e.order[:0], count)[:count]
	e.ends = append(e.ends[:0], make([]int32, shares)...)
	first := slices.IndexFunc(e.messages, func(m binarypage.Message) bool { return m.Key != nil })
	for i := range e.messages {
		key := e.messages[i].Key
		if key == nil && first >= 0 {
			key = e.messages[first].Key
		}
		e.share[i] = binarypage.PartitionOfKey(key, uint32(shares))
		e.ends[e.share[i]]++
	}
	start := int32(0)
	for n, size := range e.ends {
		e.ends[n], start = start, start+size
	}
	for i, n := range e.share {
		e.order[e.ends[n]] = int32(i)
		e.ends[n]++
	}
}

func (e *rowEncoder) addRow(share []int32) {
	first, before := &e.messages[share[0]], int32(-1)
	e.records, e.places = e.records[:0], e.places[:0]
	for index, i := range share {
		e.records = appendRecord(e.records, &e.messages[i], index, first.TimeMs)
		if len(share) < len(e.messages) {
			e.places, before = binary.AppendUvarint(e.places, uint64(i-before-1)), i
		}
	}
	extra := binarypage.StoredExtra{
		Count: uint32(len(share)), Size: uint32(len(e.records)), Codec: snappyCodec, Places: e.places,
	}
	valueAt := len(e.out)
	e.out = snappy.Encode(e.out, e.records)
	extraAt := len(e.out)
	e.out = extra.AppendTo(e.out)
	e.rows = binarypage.AppendRow(e.rows, &binarypage.Message{
		TimeMs: first.TimeMs, Value: e.out[valueAt:extraAt], Extra: e.out[extraAt:],
		Flags: binarypage.IsStored | first.Flags&binarypage.NoTime,
	})
}

// appendRecord appends m in Kafka's encoding, which storedBatch reads.
func appendRecord(b []byte, m *binarypage.Message, index int, baseMs uint64) []byte {
	var headSpace [32]byte
	var valueSpace [binary.MaxVarintLen64]byte
	var headersSpace [256]byte
	head := binary.AppendVarint(headSpace[:1], int64(m.TimeMs-baseMs)) // after the attributes, which are 0
	head = appendSize(binary.AppendVarint(head, int64(index)), m.Key)
	valueSize, headers := appendSize(valueSpace[:0], m.Value), appendRecordHeaders(headersSpace[:0], m.Extra)
	b = binary.AppendVarint(b, int64(len(head)+len(m.Key)+len(valueSize)+len(m.Value)+len(headers)))
	b = append(append(b, head...), m.Key...)
	b = append(append(b, valueSize...), m.Value...)
	return append(b, headers...)
}

func appendSize(b, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(b, -1)
	}
	return binary.AppendVarint(b, int64(len(field)))
}

// appendRecordHeaders translates what appendHeaders has made.
func appendRecordHeaders(b, headers []byte) []byte {
	count := int64(0)
	for rest := headers; len(rest) > 0; count++ {
		_, _, rest = cutHeader(rest)
	}
	for b = binary.AppendVarint(b, count); count > 0; count-- {
		var name, value []byte
		name, value, headers = cutHeader(headers)
		b = append(appendSize(b, name), name...)
		b = append(appendSize(b, value), value...)
	}
	return b
}

func cutHeader(b []byte) (name, value, rest []byte) {
	valueAt := headerSizesBytes + int(binary.LittleEndian.Uint16(b))
	end := valueAt + int(binary.LittleEndian.Uint32(b[2:]))
	return b[headerSizesBytes:valueAt], b[valueAt:end], b[end:]
}
