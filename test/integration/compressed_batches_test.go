package integration

import (
	"crypto/rand"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	batchLines      = 600 // too many to decompress on a loop
	compressedTotal = "batch_compressed_original_bytes_total"
	expandedTotal   = "batch_decompressed_bytes_total"
)

func shopEvent(n int) string {
	return fmt.Sprintf(`{"n":%d,"user":"u%d","text":"%s"}`, n, n%7, strings.Repeat("product viewed ", 18))
}

func batchOfLines(line func(n int) string) string {
	var b strings.Builder
	for n := range batchLines {
		b.WriteString(line(n) + "\n")
	}
	return b.String()
}

// shopEnvelopes gives each event the fields that more returns.
func shopEnvelopes(more func(n int) string) string {
	return batchOfLines(func(n int) string { return `{"value":` + shopEvent(n) + more(n) + "}" })
}

// everyNth has every nth envelope get a field with its number.
func everyNth(nth int, field string) func(int) string {
	return func(n int) string {
		if n%nth != nth-1 {
			return ""
		}
		return fmt.Sprintf(field, n)
	}
}

// allOf returns a partition's messages, with 1 for each time that the server has given.
func allOf(t *testing.T, c *testkit.Client, topic string, partition int, from uint64) (all []testkit.Message) {
	t.Helper()
	for {
		page, err := c.Consume(topic, partition, from, "&limit=250")
		testkit.Must(t, err)
		if page.Count == 0 {
			return all
		}
		for _, m := range page.Messages {
			if time.Since(time.UnixMilli(int64(m.TimeMs))).Abs() < time.Hour {
				m.TimeMs = 1
			}
			all = append(all, m)
		}
		from = page.Next
	}
}

func mustBeEqual(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: %.600s, want %.600s", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// A server that compresses nothing says what each request must store.
func TestCompressedBatchesHoldTheSameMessages(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--loops=2", "--shards=2"}})
	plain := startSingle(t, servertest.Options{Args: []string{"--compress-batches=off"}})
	lines, keyed := batchOfLines(shopEvent), shopEnvelopes(everyNth(2, `,"key":"k%d","headers":{"own":""}`))
	cases := []struct {
		query, body string
		compressed  bool
	}{
		{"key=k", lines, true},
		{"format=raw&ts_ms=77", lines, true},
		{"key_from=json:user", lines, true},
		{"envelope=1&route=key", keyed, true},
		{"envelope=1&route=key&key=others", keyed, true},
		{"envelope=1&partition=1", keyed + `{"key":"gone","null":true}`, true},
		{"envelope=1", shopEnvelopes(everyNth(1, `,"ts_ms":%d`)), true},
		{"envelope=1&ts_ms=77", shopEnvelopes(everyNth(9, `,"ts_ms":%d`)), true},
		{"envelope=1", shopEnvelopes(everyNth(9, `,"ts_ms":%d`)), false},
		{"envelope=1", shopEnvelopes(everyNth(9, `,"delay_ms":%d`)), false},
		{"delay_ms=5", lines, false},
	}
	produce := func(to *single, i int) testkit.Response {
		target := fmt.Sprintf("/broker/topics/t/produce-ndjson?idempotency_key=k%d&%s", i, cases[i].query)
		return to.must("POST", target, cases[i].body)
	}
	for _, to := range []*single{s, plain} {
		testkit.Must(t, to.c.CreateTopic("t", 3))
		to.c.Header += "X-Ayder-H-For: all\r\n"
		for i, c := range cases {
			before := cleanerMetric(t, to.Server, compressedTotal)
			produce(to, i)
			bytes := int(cleanerMetric(t, to.Server, compressedTotal) - before)
			mustBeEqual(t, fmt.Sprint("all of case ", i, " is compressed"), bytes > len(lines), c.compressed && to == s)
		}
	}
	s.crash()
	for i := range cases {
		mustBeEqual(t, "a repeat is a duplicate", bodyHas(produce(s, i), `"duplicate":true`), true)
	}
	for n := range 3 {
		mustBeEqual(t, "messages", allOf(t, s.c, "t", n, 0), allOf(t, plain.c, "t", n, 0))
		var sizes []uint64
		for _, of := range []*single{s, plain} {
			cut := fmt.Sprintf(`{"topic":"t","partition":%d,"before_offset":333}`, n)
			of.must("POST", "/broker/delete-before", cut)
			sizes = append(sizes, of.Broker().Engine().Topic([]byte("t")).Partition(uint32(n)).Stats().Bytes)
		}
		mustBeEqual(t, "size", sizes[0], sizes[1])
	}
}

func TestReadersShareADecompressedBatch(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	body := shopEnvelopes(func(n int) string { return fmt.Sprintf(`,"key":"k%d","ts_ms":%d`, n, 1000+n) })
	s.must("POST", "/broker/topics/t/produce-ndjson?envelope=1&partition=0", body)
	mustHave := func(r testkit.Response, text string) {
		t.Helper()
		if !bodyHas(r, text) {
			t.Fatalf("%s lacks %s", &r, text)
		}
	}
	s.must("PUT", "/broker/queues/t/workers", `{}`)
	for n := range 50 {
		offset := fmt.Sprintf(`"offset":%d,`, n)
		mustHave(s.must("POST", "/broker/queues/t/workers/take", ""), offset)
		mustHave(s.must("GET", fmt.Sprintf("/broker/consume/t/g%d/0?limit=1&offset=%d", n, n), ""), offset)
	}
	mustHave(s.must("GET", "/broker/consume/t/g/0?limit=1&key=k333", ""), `"offset":333,`)
	mustHave(s.must("GET", "/broker/consume/t/g/0?limit=1&from_ts_ms=1444", ""), `"offset":444,`)
	query := `{"source":{"topic":"t"},"filter":[{"field":"n","op":"gt","value":598}]}`
	mustHave(s.must("POST", "/broker/query", query), `"n":599,`)
	// A stalled machine may let the batch expire in between.
	if times := cleanerMetric(t, s.Server, expandedTotal) / cleanerMetric(t, s.Server, compressedTotal); times != 1 &&
		times != 2 {
		t.Errorf("the batch was decompressed %v times", times)
	}
}

func TestCompressedBatchesThroughHousekeeping(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	s.HoldBackground()
	c := s.Connect(t)
	body := shopEnvelopes(func(n int) string {
		if n < 100 || (n < 200 && n%2 == 0) || n == batchLines-1 {
			return `,"key":"again"`
		}
		return fmt.Sprintf(`,"key":"k%d"`, n)
	})
	want := map[string][]testkit.Message{}
	for _, topic := range []string{"whole", "cut", "table"} {
		testkit.Must(t, c.CreateTopic(topic, 1))
		c.MustDo(t, "POST", "/broker/topics/"+topic+"/produce-ndjson?envelope=1&idempotency_key=k", body)
		for n, m := range allOf(t, c, topic, 0, 0) {
			if (topic != "cut" || n >= 250) && (topic != "table" || string(m.KeyB64) != "again" || n == batchLines-1) {
				want[topic] = append(want[topic], m)
			}
		}
	}
	fillSegments(t, c, 2)
	doAll(t, c, `POST /broker/delete-before {"topic":"cut","partition":0,"before_offset":250}`,
		`POST /broker/topics/table/compaction {"compact":true,"max_lag_ms":60000}`)
	passDays(s.Pass)
	mustErase(t, s)
	mustBeEqual(t, "the segment is cold", isCold(s), true)
	testkit.Must(t, s.PowerCut())
	mustPassCheck(t, s)

	var dump strings.Builder
	testkit.Must(t, repair.Dump(&dump, s.Disk(), servertest.Dir))
	mustBeEqual(t, "compressed sections", strings.Count(dump.String(), "compressed: codec"), len(want))
	mustBeEqual(t, "messages in the files", strings.Count(dump.String(), `\"user\"`),
		len(want["whole"])+len(want["cut"])+len(want["table"]))

	restored := aoftest.NewMemFS(1)
	copyLog(t, s.Disk(), restored)
	_, err := backup.Restore(restored, copiesDir, servertest.Dir, backup.Target{})
	testkit.Must(t, err)
	for _, disk := range []*aoftest.MemFS{s.Disk(), restored} {
		s.SetDisk(disk)
		s.Start()
		for topic, messages := range want {
			mustBeEqual(t, topic, allOf(t, s.Connect(t), topic, 0, messages[0].Offset), messages)
		}
		testkit.Must(t, s.Stop())
	}
}

func TestALinkCopiesCompressedBatches(t *testing.T) {
	t.Parallel()
	r := startLinkRig(t, pushLink, 1)
	r.source.createTopic("from", 1)
	r.source.must("POST", "/broker/topics/from/produce-ndjson", batchOfLines(shopEvent))
	r.destination.createTopic("to", 1)
	r.define("")
	var copied []testkit.Message
	c := r.destination.machines[0].Connect(t)
	testkit.Eventually(t, "all is copied", func() bool {
		copied = allOf(t, c, "to", 0, 0)
		return len(copied) == batchLines
	})
	for n, m := range copied {
		mustBeEqual(t, "value", string(m.ValueB64), shopEvent(n))
	}
	mustBeEqual(t, "it was compressed", cleanerMetric(t, r.source.machines[0], expandedTotal) > 0, true)
}

// Lost bytes may have held more messages than plain records would fit.
func TestARepairGivesNoOffsetOfALostBatchAgain(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", "/broker/topics/t/produce-ndjson?partition=0",
		batchOfLines(func(int) string { return `"needle` + strings.Repeat("x", 130) + `"` }))
	for range 3 {
		s.c.MustProduce(t, "other", 0, []byte("proves that the batch was durable"))
	}
	testkit.Must(t, s.PowerCut())
	for _, path := range s.Disk().Paths() {
		if data, _ := s.Disk().Get(path); strings.Count(string(data), "needle") > 0 {
			s.Disk().Put(path, []byte(strings.Replace(string(data), "needle", "damage", 1)))
		}
	}
	var said strings.Builder
	_, err := backup.Repair{FS: s.Disk(), Apply: true, Cut: true}.Run(servertest.Dir, &said)
	testkit.Must(t, err)
	s.start()
	if a := s.c.MustProduce(t, "t", 0, []byte("next")); a.Offset <= batchLines {
		t.Errorf("the next offset is %d after:\n%s", a.Offset, &said)
	}
}

// Retention counts plain bytes, and the log stored ones. A segment that is about to be dropped is left alone.
func TestCompressedBatchesAreSeenToExpireBySize(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	body := batchOfLines(func(int) string {
		return `"` + strings.Repeat(rand.Text()+rand.Text()+rand.Text()+rand.Text(), 5) + `"`
	})
	for len(filesLike(s.Server, "0*.aof")) < 3 {
		s.must("POST", "/broker/topics/t/produce-ndjson?partition=0", body)
	}
	size := s.Broker().Engine().Topic([]byte("t")).Partition(0).Stats().Bytes
	s.must("POST", "/broker/retention", fmt.Sprintf(`{"topic":"t","max_bytes":%d}`, size+1000))
	testkit.Must(t, s.Stop())
	s.start()
	s.c.MustProduce(t, "t", 0, []byte("for a second checkpoint"))
	testkit.Must(t, s.Stop())
	s.HoldBackground()
	s.Start()
	s.Pass(50 * time.Minute)
	s.Connect(t).MustProduce(t, "t", 0, []byte("still here"))
	s.Pass(15 * time.Minute)
	mustBeEqual(t, "the segment is cold", isCold(s.Server), false)
}
