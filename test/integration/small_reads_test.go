package integration

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// smallReadBytes allows for a small section or block, and for finding it in a file that is not open yet.
const smallReadBytes = 24 << 10

// eachOldForm runs a test on plain and on compressed segments. Its age puts all that was written into such files.
func eachOldForm(t *testing.T, test func(t *testing.T, s *single, age func())) {
	t.Parallel()
	for _, after := range []string{"off", "1m"} {
		t.Run("compress after "+after, func(t *testing.T) {
			t.Parallel()
			s := startSingle(t, servertest.Options{Args: []string{"--compress-after=" + after}})
			test(t, s, func() {
				for range 9 {
					s.must("POST", "/broker/topics/other/produce?partition=0", strings.Repeat("x", 500<<10))
				}
				for range 2 { // for two checkpoints
					s.must("POST", "/broker/topics/other/produce?partition=0", "x")
					testkit.Must(t, s.Stop())
					s.start()
				}
				testkit.Eventually(t, "the segment is in its old form", func() bool {
					s.Pass(2 * time.Minute)
					return after == "off" || isCold(s.Server)
				})
				testkit.Must(t, s.Stop())
				s.HoldBackground()
				s.start()
			})
		})
	}
}

// mustRead checks a response, and that it has read at most so many bytes of files.
func (s *single) mustRead(most int64, method, target, want string) (read int64) {
	s.t.Helper()
	before := s.Disk().Traffic()
	r := s.must(method, target, "")
	read = s.Disk().Traffic().Sub(before).ReadBytes
	if !bodyHas(r, want) || read > most {
		s.t.Fatalf("%s has read %d bytes, and at most %d are expected: %s, want %.50s", target, read, most, &r, want)
	}
	return read
}

// noise does not shrink much, so that the bytes which are read tell how many are decoded.
func noise(size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(rand.Text())
	}
	return b.String()[:size]
}

func TestAnOldValueIsReadAloneAndOnce(t *testing.T) {
	eachOldForm(t, func(t *testing.T, s *single, age func()) {
		large, ops := noise(16<<10), []string{`{"put":{"namespace":"n","key":"count","value":"41"}}`}
		for n := range 50 {
			ops = append(ops, fmt.Sprintf(`{"put":{"namespace":"n","key":"%d","value":"%d%s"}}`, n, n, large))
		}
		s.must("POST", "/broker/atomic", `{"ops":[`+strings.Join(ops, ",")+`]}`)
		age()
		if s.mustRead(smallReadBytes+16<<10, "GET", "/kv/n/25?raw=1", "25"+large) == 0 {
			t.Fatal("the value was in memory")
		}
		s.mustRead(smallReadBytes+16<<10, "GET", "/kv/n/7?raw=1", "7"+large)
		s.mustRead(0, "GET", "/kv/n/25?raw=1", "25"+large)
		s.mustRead(smallReadBytes+16<<10, "PATCH", "/kv/n/count?increment=1", `"value":42,`)
	})
}

func TestAnOldDurableStreamIsReadWithoutItsNeighbours(t *testing.T) {
	testkit.Slow(t)
	const streams, appends = 200, 5
	eachOldForm(t, func(t *testing.T, s *single, age func()) {
		s.c.Header += "Content-Type: text/plain\r\n"
		for n := range streams {
			s.do("PUT", fmt.Sprint("/v1/stream/", n), nil)
		}
		for turn := range appends {
			var all []byte
			for n := range streams {
				all = s.c.AppendRequest(all, "POST", fmt.Sprint("/v1/stream/", n), fmt.Append(nil, turn, noise(1000)))
			}
			testkit.Must(t, s.c.Send(all))
			for range streams {
				if r, err := s.c.Receive("POST"); err != nil || r.Status > 299 {
					t.Fatal(&r, err)
				}
			}
		}
		age()
		if s.mustRead(appends*smallReadBytes/2, "GET", "/v1/stream/100?offset=-1", "4") == 0 {
			t.Fatal("the stream was in memory")
		}
		s.mustRead(0, "GET", "/v1/stream/100?offset=-1", "4")
	})
}

func TestADelayedJobIsReadWithoutItsBatch(t *testing.T) {
	testkit.Slow(t)
	const jobs, first = 3000, 1777
	eachOldForm(t, func(t *testing.T, s *single, age func()) {
		var batch strings.Builder
		for n := range jobs {
			delay := 48 * time.Hour
			if n == first {
				delay /= 2
			}
			fmt.Fprintf(&batch, `{"value":"%s","delay_ms":%d}`+"\n", noise(150), delay.Milliseconds())
		}
		const produce = "/broker/topics/t/produce-ndjson?envelope=1&partition=0&idempotency_key=k"
		s.must("POST", produce, batch.String())
		s.crash()
		r := s.must("POST", produce, batch.String())
		if !bodyHas(r, `"duplicate":true`, fmt.Sprint(`"count":`, jobs)) {
			t.Fatal(&r)
		}
		s.must("PUT", "/broker/queues/t/g", `{}`)
		testkit.Eventually(t, "the group has passed all jobs", func() bool {
			s.must("POST", "/broker/queues/t/g/take", "")
			return bodyHas(s.must("GET", "/broker/queues/t/g", ""), fmt.Sprint(`"delayed":`, jobs))
		})
		age()
		s.SetClock(s.Now().Add(30 * time.Hour))
		due := fmt.Sprint(`"offset":`, first)
		if s.mustRead(smallReadBytes, "POST", "/broker/queues/t/g/take?wait_ms=9000", due) == 0 {
			t.Fatal("the job was in memory")
		}
	})
}

func TestRetriesShareOneReadOfTheirCompressedBatch(t *testing.T) {
	eachOldForm(t, func(t *testing.T, s *single, age func()) {
		s.must("POST", "/broker/topics/t/produce-ndjson?partition=0", batchOfLines(shopEvent))
		s.must("PUT", "/broker/queues/t/g", `{"backoff_ms":0}`)
		const retries = 10
		for n := range retries { // each lease ends an hour after the one before
			s.must("POST", fmt.Sprintf("/broker/queues/t/g/take?lease_ms=%dh", 3+n), "")
		}
		began := s.Now()
		age()
		for n := range retries {
			s.SetClock(began.Add(time.Duration(3+n)*time.Hour + time.Minute))
			most := int64(0)
			if n == 0 {
				most = 1 << 20
			}
			due := fmt.Sprintf(`"offset":%d,`, n)
			s.mustRead(most, "POST", "/broker/queues/t/g/take?lease_ms=12h&wait_ms=9000", due)
		}
	})
}
