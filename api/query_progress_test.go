package api

// Queries and joins that take long: whole topics, progress, and the other queries meanwhile.
//
// Reads are slowed down until a test has seen what it waits for, so nothing depends on the machine's speed.

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/test/testkit"
)

const countOfT = `{"source":{"topic":"t"},"aggregate":{"measures":[{"op":"count"}]}}`

func TestQueryOfAWholeTopic(t *testing.T) {
	testkit.Bulky(t)
	f := newFixture(t, "auto")
	f.createTopic("t", 3)
	for i := range 21 {
		f.produceTo("t", i%3, numbered(5000*i, 5000*(i+1))...)
	}
	m := f.query(countOfT)
	wantAt(t, m, `[{"count":105000,"group":{},"key":""}]`, "aggregates")
	wantAt(t, m, `false`, "truncated")
	wantAt(t, m, `{"memory_bytes":3758096384,"output_bytes":16777216,"timeout_ms":30000}`, "limits")
	_, m = f.call("POST", "/broker/query?timeout_ms=600000", strings.Replace(countOfT, `"t"`, `"t","limit":100001`, 1))
	wantAt(t, m, `4999`, "source", "remaining")
	wantAt(t, m, `600000`, "limits", "timeout_ms")
}

func TestQuerySaysWhyItSkipped(t *testing.T) {
	f := newFixture(t, "auto")
	f.createTopic("t", 2)
	for _, message := range []string{`{"at":1}`, `broken`, `{}`, `{"at":"soon"}`, `{"at":2}`} {
		f.call("POST", "/broker/topics/t/produce?partition=1", message)
	}
	for from, reason := range []string{"JSON", "JSON", "no value for ts_field", "not a timestamp"} {
		m := f.query(fmt.Sprintf(`{"source":{"topic":"t","offsets":{"1":%d}},"window":{"size_ms":10,"ts_field":"at"},
			"aggregate":{"measures":[{"op":"count"}]}}`, from))
		first := at(m, "stats", "first_skipped")
		wantAt(t, first, `1`, "partition")
		wantAt(t, first, fmt.Sprint(max(from, 1)), "offset")
		if !strings.Contains(fmt.Sprint(at(first, "reason")), reason) {
			t.Errorf("from offset %d: %v", from, first)
		}
	}
}

const slowMessages = 60 * scanTurnMessages

// slowFixture has a topic t that takes 18 s to read, until the log's gate is taken away.
func slowFixture(t *testing.T, backend string) *fixture {
	f := newFixture(t, backend, func(o *settings) { o.QueryWorkers = 1 })
	f.createTopic("t", 2)
	f.call("POST", "/broker/topics/t/produce?partition=0", "{\n\"n\":0\r\n}")
	f.produceTo("t", 0, numbered(1, slowMessages/2)...)
	f.produceTo("t", 1, numbered(slowMessages/2, slowMessages)...)
	f.log.Set(func(m *memLog) { m.Gate = func() { time.Sleep(300 * time.Millisecond) } })
	return f
}

// watchProgress asks for progress, and returns when the first line of it has come.
func (f *fixture) watchProgress(path, body string, total float64) *live {
	f.t.Helper()
	c, r := f.dial()
	fmt.Fprint(c,
		strings.Replace(post(path+"?timeout_ms=600000", body), "\r\n", "\r\nAccept: "+wire.LinesType+"\r\n", 1))
	resp, err := http.ReadResponse(r, nil)
	if err != nil || resp.Header.Get("Content-Type") != wire.LinesType {
		f.t.Fatal(resp, err)
	}
	s := &live{t: f.t, conn: c, resp: resp, r: bufio.NewReader(resp.Body)}
	if p := s.object()["progress"]; at(p, "total") != total || at(p, "scanned").(float64) >= total {
		f.t.Fatal(p)
	}
	return s
}

func (s *live) object() (m map[string]any) {
	s.t.Helper()
	e, err := s.next()
	if err = errors.Join(err, json.Unmarshal([]byte(e.data), &m)); err != nil {
		s.t.Fatalf("%q: %v", e.data, err)
	}
	return m
}

// result is the line that follows all progress, and must be the last.
func (s *live) result() map[string]any {
	s.t.Helper()
	for {
		if m := s.object(); m["progress"] == nil {
			s.ended("")
			return m
		}
	}
}

func TestQueryProgress(t *testing.T) {
	testkit.Slow(t)
	eachBackend(t, func(t *testing.T, backend string) {
		f := slowFixture(t, backend)
		s := f.watchProgress("/broker/query", `{"transform":{"emit_rows":1},`+countOfT[1:], slowMessages)
		f.query(`{"source":{"topic":"t","limit":1}}`)
		if n := f.queries().Scanned; n != 1 {
			t.Errorf("a short query waited for the long one: %d messages were scanned", n)
		}
		f.log.Set(func(m *memLog) { m.Gate = nil })
		m := s.result()
		wantAt(t, m, `[{"n":0}]`, "rows")
		wantAt(t, m, fmt.Sprint(slowMessages), "stats", "matched")

		bad := `{"source":{"topic":"t","decode":{"type":"avro","schema_id":9}}}`
		f.refused("POST", "/broker/query", bad, "Accept", wire.LinesType).
			want(t, "an early error", 400, "bad_query", "schema 9")
	})
}

func TestJoinProgressEndsInAnError(t *testing.T) {
	f := slowFixture(t, "auto")
	s := f.watchProgress("/broker/join", `{"left":{"topic":"t","limit":10000},"right":{"topic":"t","limit":10000},
		"on":{"left_key":"n","right_key":"none"}}`, 20000)
	f.log.Set(func(m *memLog) {
		m.Gate = nil
		m.Cold = true
		m.Damage = errors.New("a bad checksum")
	})
	wantAt(t, s.result(), `"storage_damaged"`, "error")
}

// Without progress it would be finished too, and a client cannot renew its token in the middle of a query.
func TestAQueryWithProgressIsFinishedAfterItsTokenExpires(t *testing.T) {
	f := slowFixture(t, "auto")
	s := f.watchProgress("/broker/query", countOfT, slowMessages)
	expired := mustTokens(t, "dev@read;expires=2001-01-01")
	f.server.options.Tokens.Swap(expired)
	waitFor(t, "the loops have checked their streams", func() bool {
		checked := true
		f.onLoops(func(l *loop) { checked = checked && l.gate.tokens == expired })
		return checked
	})
	f.log.Set(func(m *memLog) { m.Gate = nil })
	wantAt(t, s.result(), fmt.Sprint(slowMessages), "stats", "matched")
}

func TestQueryProgressEndsWithItsClient(t *testing.T) {
	f := slowFixture(t, "auto")
	_ = f.watchProgress("/broker/query", countOfT+strings.Repeat(" ", textBytesSmall), slowMessages).conn.Close()
	waitFor(t, "it has ended", func() bool { return f.queries().Ended == 1 })
	if n := f.queries().Scanned; n == slowMessages {
		t.Error("the query ran to its end")
	}
}

// A result that is larger than expected is made again once there is memory, and its stream has begun by then.
func TestQueryWaitsForMemoryAfterItsProgress(t *testing.T) {
	f := slowFixture(t, "auto")
	free := f.fillMemory(0)
	s := f.watchProgress("/broker/query", `{"transform":{"emit_rows":5000},`+countOfT[1:], slowMessages)
	f.log.Set(func(m *memLog) { m.Gate = nil })
	f.awaitMemoryWaiters(1)
	free()
	wantAt(t, s.result(), fmt.Sprint(slowMessages), "stats", "matched")
}
