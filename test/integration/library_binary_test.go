package integration

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	ayder "ayder/client"
	"ayder/internal/binarypage"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func shopMessages(count int) (all []ayder.Message) {
	for n := range count {
		m := ayder.Message{Value: []byte(shopEvent(n)), Time: time.UnixMilli(int64(1000 - n%3*n))}
		switch n % 9 {
		case 1:
			m.Key, m.Headers = []byte("k"), map[string]string{"a": "\xff", "é": ""}
		case 2:
			m.Key, m.Value = []byte{}, []byte{}
		case 3:
			m.Value, m.Null = nil, true
		}
		all = append(all, m)
	}
	return all
}

func TestLibrarySendsAndGetsCompressedBatches(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--loops=2", "--shards=2"}})
	ctx, c := library(t, nil, s.Addr)
	testkit.Must(t, c.CreateTopic(ctx, "t", 2))
	var want []ayder.Message
	for _, count := range []int{200, 5, 200, 200, 5, 200, 200} {
		for partition := range 2 {
			_, err := c.ProduceBatch(ctx, "t", shopMessages(count), ayder.ToPartition(partition))
			testkit.Must(t, err)
		}
		want = append(want, shopMessages(count)...)
	}
	mustBeEqual(t, "binary batches", int(cleanerMetric(t, s.Server, "binary_batches_total")), 13)
	reader := ayder.Reader{Topic: "t", UntilEnd: true}
	for partitions, records := range map[int]func(func(ayder.Record, error) bool){
		1: c.ReadFrom(ctx, reader), 2: c.Consume(ctx, untilEnd("g")),
	} {
		before := cleanerMetric(t, s.Server, "page_saved_bytes_total")
		got := make([][]ayder.Message, partitions)
		for r, err := range records {
			testkit.Must(t, err)
			mustBeEqual(t, "offset", int(r.Offset), len(got[r.Partition]))
			got[r.Partition] = append(got[r.Partition], r.Message)
		}
		mustBeEqual(t, "messages", got, slices.Repeat([][]ayder.Message{want}, partitions))
		mustBeEqual(t, "some came compressed", cleanerMetric(t, s.Server, "page_saved_bytes_total") > before, true)
	}
	count := 0
	for p, err := range c.ReadPages(ctx, ayder.PageReader{Reader: reader}) {
		testkit.Must(t, err)
		rows, _, _ := binarypage.Split(p.Body)
		count += rows.Len()
	}
	mustBeEqual(t, "rows for a program that decodes pages itself", count, len(want))
}

// slowLine takes a while for the body of each response.
type slowLine struct{ io.ReadCloser }

func (slowLine) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Close = true
	resp, err := new(http.Transport).RoundTrip(r)
	if err == nil {
		resp.Body = slowLine{resp.Body}
	}
	return resp, err
}

func (l slowLine) Read(p []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return l.ReadCloser.Read(p[:min(len(p), 16<<10)])
}

// The messages after the first page come in a whole response, and then in a stream.
func TestLibraryAsksForCompressedPagesOnASlowLine(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--compress-batches=off"}})
	s.must("POST", "/broker/topics/t/produce-ndjson?partition=0", batchOfLines(shopEvent))
	ctx, c := library(t, slowLine{}, s.Addr)
	next, _ := pulling(t, c.Read(ctx, "t", ayder.Position{}))
	for n := range batchLines {
		mustBeEqual(t, "value", string(next().Value), shopEvent(n))
	}
	compressed := cleanerMetric(t, s.Server, "response_compression_in_bytes_total")
	mustBeEqual(t, "most came compressed", compressed > 150_000, true)
}

func TestWhenAPageHasBatchesAsTheyAreStored(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	ctx, c := library(t, nil, s.Addr)
	testkit.Must(t, c.CreateTopic(ctx, "t", 2))
	for n := range 4 { // each of about 200 kB
		s.must("POST", fmt.Sprint("/broker/topics/t/produce-ndjson?key=k&partition=", n%2), batchOfLines(shopEvent))
	}
	s.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["t"]}`)
	const read, poll = "/broker/consume/t/g/0?", "/broker/groups/g/poll?member=m&"
	check := func(target, codecs string, stored, plain int) {
		t.Helper()
		u, _ := url.Parse(target)
		accept := http.Header{"Accept": {binarypage.Type + "; codecs=" + codecs}}
		r, err := c.Do(ctx, ayder.Request{Path: u.Path, Query: u.Query(), Header: accept})
		testkit.Must(t, err)
		mustBeEqual(t, target, r.Header.Get("Content-Type"), binarypage.Type)
		rows, _, err := binarypage.Split(r.Body)
		testkit.Must(t, err)
		got := 0
		for range rows.Stored {
			got++
		}
		mustBeEqual(t, target, []int{got, rows.Len() - got}, []int{stored, plain})
	}
	check(read+"limit=9999", "new+snappy", 2, 0)
	check(read+"limit=1199", "snappy", 1, 0)
	check(read+"limit=9999&max_bytes=300000", "snappy", 1, 0)
	check(read+"limit=9999&max_bytes=500000&stream_ms=9", "snappy", 2, 0) // The next would not fit a stream.
	check(poll+"limit=9999", "snappy", 4, 0)
	check(poll+"limit=1000", "snappy", 1, 0)
	check(poll+"limit=9999&max_bytes=300000", "snappy", 1, 0)
	mustBeEqual(t, "bytes decompressed", int(cleanerMetric(t, s.Server, expandedTotal)), 0)
	check(read+"limit=9999", "zstd", 0, 1200)
	check(read+"limit=599", "snappy", 0, 599)
	check(read+"limit=9999&max_bytes=1", "snappy", 0, 1)
	check(read+"limit=9999&key=other", "snappy", 0, 0)
	s.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":1}`)
	check(read+"limit=9999", "snappy", 1, 599)
}
