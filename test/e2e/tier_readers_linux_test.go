package e2e

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/client"
	"ayder/test/testkit"
)

// historyReaders each read a third of a history in a round: a partition, a range of times, or the next third of what
// is due to a group. The link reads all of it.
var historyReaders = map[string]func(h *history, round int) error{
	"HTTP":           (*history).readPages,
	"Kafka":          (*history).readKafka,
	"export":         (*history).readExport,
	"group":          (*history).readGroup,
	"queue group":    (*history).readQueue,
	"link":           (*history).readLink,
	"SQL":            (*history).readSQL,
	"pipeline":       (*history).readPipeline,
	"seeks by times": (*history).seek,
}

// third returns the numbers of its first message, and of the next third's.
func (h *history) third(round int) (first, end int) {
	return h.count * round / 3, h.count * (round + 1) / 3
}

// partitionReading wants a partition's messages in order, and each once.
type partitionReading struct {
	*history
	partition int
	next      uint64
}

func (r *partitionReading) take(offset uint64, m client.Message) error {
	if offset != r.next {
		return fmt.Errorf("offset %d in place of %d", offset, r.next)
	}
	r.next++
	return r.check(numberAt(r.partition, offset), m)
}

func (r *partitionReading) whole() error {
	if numberAt(r.partition, r.next) < r.count {
		return fmt.Errorf("it ends at offset %d", r.next)
	}
	return nil
}

func (h *history) readPages(round int) error {
	reading := partitionReading{history: h, partition: round}
	reader := client.Reader{Topic: "history", From: client.Position{Partition: round}, UntilEnd: true}
	for r, err := range h.client.ReadFrom(h.ctx, reader) {
		if err == nil {
			err = reading.take(r.Offset, r.Message)
		}
		if err != nil {
			return err
		}
	}
	return reading.whole()
}

// fetch takes a partition's messages through Kafka until it has enough.
func (r *partitionReading) fetch(from kgo.Offset, enough func() bool) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(r.kafka...), kgo.FetchMaxPartitionBytes(4*mib),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"history": {int32(r.partition): from}}))
	if err != nil {
		return err
	}
	defer c.Close()
	for !enough() {
		fetches := c.PollFetches(r.ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for m := range fetches.RecordsAll() {
			got := client.Message{Key: m.Key, Value: m.Value, Time: m.Timestamp}
			if err := r.take(uint64(m.Offset), got); err != nil {
				return err
			}
		}
	}
	return nil
}

func (h *history) readKafka(round int) error {
	reading := partitionReading{history: h, partition: round}
	return reading.fetch(kgo.NewOffset().AtStart(), func() bool { return reading.whole() == nil })
}

// seek tries times all over a partition, through HTTP and Kafka.
func (h *history) seek(round int) error {
	last := uint64(h.count/historyPartitions - 1)
	for step := range uint64(6) {
		offset := last * step / 5
		at := h.timeOf(numberAt(round, offset) - 1)
		reading := partitionReading{h, round, offset}
		err := reading.fetch(kgo.NewOffset().AfterMilli(at.UnixMilli()), func() bool { return reading.next > offset })
		if err != nil {
			return fmt.Errorf("through Kafka: %w", err)
		}
		reading.next = offset
		reader := client.Reader{Topic: "history", From: client.Position{Partition: round}, Start: client.AtTime(at)}
		for r, err := range h.client.ReadFrom(h.ctx, reader) {
			if err = errors.Join(err, reading.take(r.Offset, r.Message)); err != nil {
				return err
			}
			break
		}
	}
	return nil
}

// textMessage is a message or a job in JSON.
type textMessage struct {
	testkit.Message
	Receipt string
}

// cutValues takes the values out of JSON text, where decoding them would take most of the test's time.
func cutValues(text []byte) (rest []byte, values [][]byte, _ error) {
	for {
		before, after, found := bytes.Cut(text, []byte(`"value_b64":"`))
		rest = append(rest, before...)
		if !found {
			return rest, values, nil
		}
		encoded, after, _ := bytes.Cut(after, []byte(`"`))
		value, err := base64.StdEncoding.AppendDecode(nil, encoded)
		if err != nil {
			return nil, nil, err
		}
		text = after
		rest = append(rest, `"value_b64":""`...)
		values = append(values, value)
	}
}

func (m textMessage) with(value []byte) client.Message {
	return client.Message{Key: m.KeyB64, Value: value, Time: time.UnixMilli(int64(m.TimeMs))}
}

// readExport goes on from where it was if the export breaks off.
func (h *history) readExport(round int) error {
	reading := partitionReading{history: h, partition: round}
	for {
		from := reading.next
		var wrong error
		err := h.client.Stream(h.ctx, client.Request{
			Path: fmt.Sprint("/broker/consume/history/export/", round), ReadOnly: true,
			Query: url.Values{"until": {"end"}, "encoding": {"b64"}, "offset": {fmt.Sprint(from)}},
		}, func(r *http.Response) error {
			wrong = reading.takeLines(r.Body)
			return nil
		})
		if err = errors.Join(err, wrong); err != nil || reading.whole() == nil || reading.next == from {
			return errors.Join(err, reading.whole())
		}
		h.t.Logf("the export has broken off at offset %d", reading.next)
	}
}

func (r *partitionReading) takeLines(body io.Reader) error {
	for lines := bufio.NewReaderSize(body, mib); ; {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return nil // the caller knows whether this is the end
		}
		var m textMessage
		rest, values, err := cutValues(line)
		if err == nil && len(values) == 1 {
			if err = json.Unmarshal(rest, &m); err == nil {
				err = r.take(m.Offset, m.with(values[0]))
			}
		}
		if err != nil {
			return err
		}
	}
}

// readGroup may get a message again, but must skip none.
func (h *history) readGroup(round int) error {
	_, end := h.third(round)
	for r, err := range h.client.Consume(h.ctx, client.Group{Name: "group", Member: "m", Topics: []string{"history"}}) {
		if err != nil {
			return err
		}
		next := &h.grouped[r.Partition]
		if r.Offset > *next {
			return fmt.Errorf("partition %d: offset %d in place of %d", r.Partition, r.Offset, *next)
		}
		*next = max(*next, r.Offset+1)
		err = h.check(numberAt(r.Partition, r.Offset), r.Message)
		if err != nil || int(h.grouped[0]+h.grouped[1]+h.grouped[2]) >= end {
			return err
		}
	}
	return errors.New("it has ended")
}

func (h *history) readQueue(round int) error {
	const path = "/broker/queues/history/work/"
	for _, end := h.third(round); len(h.worked) < end; {
		r, err := h.client.Do(h.ctx, client.Request{
			Method: "POST", Path: path + "take", Idempotent: true,
			Query: url.Values{"limit": {"64"}, "encoding": {"b64"}, "wait_ms": {"1000"}},
		})
		if err != nil {
			return err
		}
		var page struct{ Messages []textMessage }
		rest, values, err := cutValues(r.Body)
		if err = errors.Join(err, json.Unmarshal(rest, &page)); err != nil || len(values) != len(page.Messages) {
			return fmt.Errorf("%v: %.300s", err, rest)
		}
		var receipts []string
		for i, job := range page.Messages {
			n := numberAt(job.Partition, job.Offset)
			if err := h.check(n, job.with(values[i])); err != nil {
				return err
			}
			h.worked[n] = true
			receipts = append(receipts, job.Receipt)
		}
		if len(receipts) == 0 {
			continue
		}
		body, _ := json.Marshal(map[string]any{"receipts": receipts})
		_, err = h.client.Do(h.ctx, client.Request{Method: "POST", Path: path + "ack", Body: body, Idempotent: true})
		if err != nil && !errors.Is(err, client.ErrStaleReceipt) {
			return err
		}
	}
	return nil
}

// collect waits until a topic has so many messages, and visits all that it has.
func (h *history) collect(c *client.Client, topic string, count int, visit func(client.Record) error) error {
	var described client.Topic
	err := testkit.Poll(h.ctx, func() bool {
		described, _ = c.DescribeTopic(h.ctx, topic)
		stored := 0
		for _, r := range described.Ranges {
			stored += int(r.Next)
		}
		return stored >= count
	})
	if err != nil {
		return fmt.Errorf("%s has %+v of %d: %w", topic, described.Ranges, count, err)
	}
	for p := range described.Ranges {
		reader := client.Reader{Topic: topic, From: client.Position{Partition: p}, UntilEnd: true}
		for r, err := range c.ReadFrom(h.ctx, reader) {
			if err == nil {
				err = visit(r)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (h *history) readLink(round int) error {
	name := fmt.Sprint("copy", round)
	q := client.Request{Method: "PUT", Path: "/broker/links/" + name, Idempotent: true}
	q.Body = fmt.Appendf(nil, `{"remote":"centre","push":"history","into":%q,"key_prefix":%q}`, name, linkedKey)
	if _, err := h.client.Do(h.ctx, q); err != nil {
		return err
	}
	var want, got []int
	for n := 0; n < h.count; n += linkedEvery {
		want = append(want, n)
	}
	err := h.collect(h.connect(h.centre.Addr), name, len(want), func(r client.Record) error {
		n := int(r.Time.Sub(h.began).Milliseconds())
		got = append(got, n)
		return h.check(n, r.Message)
	})
	slices.Sort(got)
	if err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("it has copied %v", got)
	}
	return err
}

// selection returns a query for a third, and its rows as text, sorted. SQL passes over the noise.
func (h *history) selection(round int) (query string, rows []string) {
	first, end := h.third(round)
	for n := first; n < end; n++ {
		if isJSON(n) {
			rows = append(rows, string(h.message(n).Value))
		}
	}
	slices.Sort(rows)
	return fmt.Sprintf("SELECT n, word FROM history WHERE _time >= %s AND n < %d", h.sqlTime(first), end), rows
}

func (h *history) sqlTime(n int) string { return h.timeOf(n).UTC().Format("'2006-01-02 15:04:05.000'") }

func sameRows(got, want []string) error {
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("%d rows for %d: %.300s", len(got), len(want), fmt.Sprint(got))
	}
	return nil
}

func (h *history) readSQL(round int) error {
	query, want := h.selection(round)
	first, end := h.third(round)
	query += " AND _time < " + h.sqlTime(end) + " LIMIT 10000"
	result, err := h.client.SQLWith(h.ctx, client.SQLOptions{TimeLimit: 10 * time.Minute}, query)
	if err != nil {
		return err
	}
	if int(result.Stats.Skipped) != end-first-len(want) {
		return fmt.Errorf("of %d messages and %d rows: %+v", end-first, len(want), result.Stats)
	}
	var got []string
	for _, row := range result.Rows {
		got = append(got, fmt.Sprintf(`{"n":%v,"word":%q}`, row["n"], row["word"]))
	}
	return sameRows(got, want)
}

func (h *history) readPipeline(round int) error {
	name := fmt.Sprint("rows", round)
	query, want := h.selection(round)
	if _, err := h.client.SQL(h.ctx, fmt.Sprintf("CREATE PIPELINE %s INTO %[1]s AS %s", name, query)); err != nil {
		return err
	}
	var got []string
	err := h.collect(h.client, name, len(want), func(r client.Record) error {
		got = append(got, string(r.Value))
		return nil
	})
	_, dropped := h.client.SQL(h.ctx, "DROP PIPELINE IF EXISTS "+name)
	return errors.Join(err, dropped, sameRows(got, want))
}
