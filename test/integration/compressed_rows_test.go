package integration

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/klauspost/compress/s2"

	"ayder/broker"
	ayder "ayder/client"
	bp "ayder/internal/binarypage"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// shopRecords have a key, except for every keyless-th, and times of their own if timed.
func shopRecords(keyless int, timed bool) (all []record.Record) {
	for n := range batchLines {
		m := record.Record{Value: []byte(shopEvent(n)), HasKey: n%keyless != keyless-1}
		if m.HasKey {
			m.Key = fmt.Append(nil, "k", n%50)
		}
		if n%7 == 0 {
			m.Headers = record.AppendHeader(nil, []byte("own"), []byte("x"))
		}
		if timed {
			m.TimeMs = uint64(5000 - n%3*n)
		}
		all = append(all, m)
	}
	return all
}

// inRows returns a batch with a compressed row for each of so many partitions, or with 0 a row for each message.
func inRows(all []record.Record, partitions uint32) string {
	var b bp.Batch
	noTime := bp.NoTime * uint32(1-min(all[0].TimeMs, 1))
	for _, m := range all {
		row := bp.Message{Key: m.Key, Value: m.Value, TimeMs: m.TimeMs, Extra: m.Headers}
		row.Flags = bp.BinaryExtra | noTime
		if m.HasKey {
			row.Flags |= bp.HasKey
		}
		if partitions == 0 {
			b.Add(&row)
		}
	}
	for n := range partitions {
		var w recordbatch.Writer
		e, row := bp.StoredExtra{Codec: bp.SnappyCodec}, bp.Message{Flags: bp.IsStored | noTime}
		before := -1
		for i, m := range all {
			key := m.Key
			if !m.HasKey {
				key = all[0].Key
			}
			if broker.PartitionOfKey(key, partitions) != n {
				continue
			} else if e.Count == 0 {
				row.TimeMs = m.TimeMs
			}
			w.Add(uint64(e.Count), &m, 1<<30)
			e.Count++
			e.Places, before = binary.AppendUvarint(e.Places, uint64(i-before-1)), i
		}
		const kafkaHeadBytes = 61
		e.Size = uint32(len(w.Out) - kafkaHeadBytes)
		row.Value, row.Extra = s2.EncodeSnappyBetter(nil, w.Out[kafkaHeadBytes:]), e.AppendTo(nil)
		b.Add(&row)
	}
	return string(b.Bytes())
}

// keptRows counts the compressed rows of a batch that a consumer of the topic gets byte for byte.
func keptRows(t *testing.T, s *single, topic, batch string) (kept int) {
	ctx, c := library(t, nil, s.Addr)
	var pages []byte
	for n := range s.Broker().Engine().Topic([]byte(topic)).Partitions() {
		r, err := c.Do(ctx, ayder.Request{
			Path:  fmt.Sprintf("/broker/consume/%s/g/%d", topic, n),
			Query: map[string][]string{"limit": {"9999"}}, Header: http.Header{"Accept": {bp.Type + ";codecs=snappy"}},
		})
		testkit.Must(t, err)
		pages = append(pages, r.Body...)
	}
	rows, _, _ := bp.Split([]byte(batch))
	for _, row := range rows.Stored {
		kept += bytes.Count(pages, row.Value)
	}
	return kept
}

// The same batch with a row for each message says what must be stored and answered.
func TestCompressedRowsStoreWhatTheirMessagesWould(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--loops=2", "--shards=2"}})
	some, timed := shopRecords(9, false), shopRecords(9, true)
	all := shopRecords(1000, false)
	const compacted, rocket = `,"compact":true`, `,"mode":"rocket"`
	for i, c := range []struct {
		topic, query, header string
		messages             []record.Record
		guess                uint32 // the topic has 3 partitions
		kept, status         int
	}{
		{"", "route=key&idempotency_key=a", "", some, 3, 3, 200},
		{"", "route=key&ts_ms=77", "", some, 3, 3, 200},
		{"", "route=key&ts_ms=77", "", timed, 3, 3, 200},
		{"", "route=key&timeout_ms=60000", "", some, 3, 3, 200},
		{"", "partition=2&expected_offset=0", "", timed, 1, 1, 200},
		{"", "route=key", "", some[:9], 3, 0, 200},
		{"", "route=key", "", some, 2, 0, 200},
		{"", "route=key", "", timed, 7, 0, 200},
		{"", "partition=1", "", some, 3, 0, 200},
		{"", "route=key&key=others", "", some, 3, 0, 200},
		{"", "route=key", "X-Ayder-H-For: all\r\n", some, 3, 0, 200},
		{"", "route=key&deliver_at_ms=4000000000000", "", some, 3, 0, 200},
		{"", "key_from=json:user", "", some, 3, 0, 200},
		{"", "route=key&idempotency_key_from=json:n", "", some, 3, 0, 200},
		{"", "partition=2&expected_offset=1", "", some, 1, 0, 412},
		{compacted, "route=key", "", all, 3, 0, 200},
		{compacted, "route=key", "", some, 3, 0, 400},
		{rocket, "route=key", "", some, 3, 0, 200},
		{rocket, "route=key&idempotency_key=a", "", some, 3, 0, 400},
	} {
		var answers, stored [2]any
		for form, guess := range []uint32{0, c.guess} {
			topic, batch := fmt.Sprint("t", i, "-", form), inRows(c.messages, guess)
			s.must("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":3%s}`, topic, c.topic))
			usual := s.c.Header
			s.c.Header += c.header
			r := s.do("POST", "/broker/topics/"+topic+"/produce-ndjson?envelope=1&format=batch&"+c.query, []byte(batch))
			s.c.Header = usual
			mustBeEqual(t, fmt.Sprintf("case %d, %s: status", i, r.Body), r.Status, c.status)
			var answer map[string]any
			testkit.Must(t, json.Unmarshal(r.Body, &answer))
			delete(answer, "batch_id")
			delete(answer, "message") // which names the topic
			answers[form] = answer
			stored[form] = [][]testkit.Message{
				allOf(t, s.c, topic, 0, 0), allOf(t, s.c, topic, 1, 0), allOf(t, s.c, topic, 2, 0),
			}
			mustBeEqual(t, fmt.Sprint("case ", i, ": rows kept"), keptRows(t, s, topic, batch), form*c.kept)
		}
		mustBeEqual(t, fmt.Sprint("case ", i, ": answer"), answers[1], answers[0])
		mustBeEqual(t, fmt.Sprint("case ", i, ": messages"), stored[1], stored[0])
	}
}

func TestARepeatOfCompressedRowsIsFoundInAnyFormAfterGrowth(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--loops=2", "--shards=2"}})
	testkit.Must(t, s.c.CreateTopic("t", 3))
	type answer struct {
		Duplicate           bool
		Offsets, Partitions []int
	}
	produce := func(guess uint32) (a answer) {
		const target = "/broker/topics/t/produce-ndjson?envelope=1&format=batch&route=key&idempotency_key=a"
		testkit.Must(t, json.Unmarshal(s.must("POST", target, inRows(shopRecords(9, false), guess)).Body, &a))
		return a
	}
	want := produce(3)
	want.Duplicate = true
	s.must("POST", "/broker/topics/t/partitions", `{"partitions":5}`)
	s.crash()
	for _, guess := range []uint32{0, 3, 5} {
		mustBeEqual(t, "the repeat", produce(guess), want)
	}
}

// rowCounter counts the requests that have compressed rows.
type rowCounter struct{ atomic.Int64 }

func (c *rowCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.GetBody != nil {
		copied, _ := r.GetBody()
		body, _ := io.ReadAll(copied)
		if rows, _, _ := bp.Split(body); rows.HasStored() {
			c.Add(1)
		}
	}
	r.Close = true
	return new(http.Transport).RoundTrip(r)
}

func TestLibraryKeepsTheOrderOfSendWhileItsTopicGrows(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--loops=2", "--shards=2"}})
	var withRows rowCounter
	ctx, c := library(t, &withRows, s.Addr)
	testkit.Must(t, c.CreateTopic(ctx, "t", 2))
	want := make([][]ayder.Message, 7)
	for _, partitions := range []uint32{2, 2, 2, 3, 3, 7, 7} {
		s.do("POST", "/broker/topics/t/partitions", fmt.Appendf(nil, `{"partitions":%d}`, partitions))
		messages := shopMessages(450)
		for i := range messages {
			if i%4 == 0 {
				messages[i].Key = fmt.Append(nil, "key", i)
			}
		}
		positions, err := c.ProduceBatch(ctx, "t", messages)
		testkit.Must(t, err)
		for i, m := range messages {
			key := m.Key
			if key == nil {
				key = messages[0].Key
			}
			n := int(broker.PartitionOfKey(key, partitions))
			mustBeEqual(t, "position", positions[i], ayder.Position{Partition: n, Offset: uint64(len(want[n]))})
			want[n] = append(want[n], m)
		}
	}
	mustBeEqual(t, "batches in compressed rows", int(withRows.Load()), 5)
	got := make([][]ayder.Message, len(want))
	for r, err := range c.Consume(ctx, untilEnd("g")) {
		testkit.Must(t, err)
		got[r.Partition] = append(got[r.Partition], r.Message)
	}
	mustBeEqual(t, "messages", got, want)
}

func TestSmallMessagesAreStoredCompressed(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	var withRows rowCounter
	ctx, c := library(t, &withRows, s.Addr)
	testkit.Must(t, c.CreateTopic(ctx, "t", 1))
	random, messages := testkit.Random(t), make([]ayder.Message, 1000)
	for i := range messages {
		value := slices.Repeat([]byte("product,"), 4)
		for len(value) < 64 {
			value = binary.LittleEndian.AppendUint64(value, random.Uint64())
		}
		messages[i].Value = value
	}
	for batches := 1; batches <= 3; batches++ { // lines, a row for each message, and a compressed row
		_, err := c.ProduceBatch(ctx, "t", messages)
		testkit.Must(t, err)
		plain := cleanerMetric(t, s.Server, compressedTotal)
		stored := cleanerMetric(t, s.Server, "batch_compressed_bytes_total")
		mustBeEqual(t, "bytes that were compressed", int(plain), batches*len(messages)*(64+record.RecordHeaderBytes))
		mustBeEqual(t, "they have shrunk", stored < 0.6*plain, true)
	}
	mustBeEqual(t, "batches in compressed rows", int(withRows.Load()), 1)
}
