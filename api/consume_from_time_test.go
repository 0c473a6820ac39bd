package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/api/wire"
)

// put at times: message i has ts_ms times[i].
func (f *fixture) putAt(p int, times ...int) {
	f.t.Helper()
	for _, ms := range times {
		f.putTimed(p, ms, "v")
	}
}

func TestFromTime(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newFixture(t, backend, func(o *settings) { o.Loops = loops })
		f.createTopic("t", 2)
		f.putAt(1, 50, 10, 40, 30, 60, 20)
		f.call("POST", "/broker/commit", `{"topic":"t","group":"g","partition":1,"offset":5}`)
		for query, want := range map[string]int{
			"from_ts_ms=0": 0, "offset=0&from_ts_ms=0": 0, "from_ts_ms=1": 0, "from_ts_ms=50": 0, "from_ts_ms=51": 4,
			"from_ts_ms=60": 4, "from_ts_ms=61": 6,
			"offset=1&from_ts_ms=20": 2, "offset=1&from_ts_ms=5": 1, "offset=earliest&from_ts_ms=55": 4,
			"offset=latest&from_ts_ms=1": 6, "offset=5&from_ts_ms=60": 6,
		} {
			status, m := f.call("GET", "/broker/consume/t/g/1?limit=1&"+query, "")
			first, next := m["next_offset"].(float64)-m["count"].(float64), m["next_offset"]
			if status != 200 || first != float64(want) || (want == 6) != (m["count"] == 0.0) {
				t.Errorf("%s: %d, first %v, next %v; want %d", query, status, first, next, want)
			}
			if want == 6 {
				continue
			}
			for _, accept := range streamTypes {
				s := f.follow("/broker/consume/t/g/1?"+query, accept)
				for i := want; i < 6; i++ {
					s.message(i)
				}
				_ = s.conn.Close()
			}
		}
		if s := f.tryFollow("/broker/consume/t/g/1?offset=7&from_ts_ms=1", wire.LinesType); s.resp.StatusCode != 416 {
			t.Error(s.resp.Status)
		}
		s := f.follow("/broker/consume/t/g/1?from_ts_ms=51", wire.EventsType, "Last-Event-ID", "4")
		s.message(5)
	})
}

// TestFromTimeWaits: who waits for messages of a time is not woken by older ones.
func TestFromTimeWaits(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newFixture(t, backend, func(o *settings) { o.Loops = loops })
		f.createTopic("t", 2)
		for p := range 2 {
			f.putAt(p, 10)
			c, r := f.dial()
			fmt.Fprint(c, get(fmt.Sprintf("/broker/consume/t/g/%d?wait_ms=30000&from_ts_ms=100", p)))
			f.awaitWaiting(1)
			s := f.follow(fmt.Sprintf("/broker/consume/t/g/%d?from_ts_ms=100", p), wire.LinesType)
			f.putAt(p, 20, 99)
			f.awaitWaiting(1)
			f.putAt(p, 100, 5)
			status, text := answer(t, r, "GET")
			if status != 200 || !strings.HasPrefix(text, `{"messages":[{"offset":3,`) {
				t.Fatal(status, text)
			}
			s.message(3)
			s.message(4)
			_ = s.conn.Close()
			status, m := f.call("GET", fmt.Sprintf("/broker/consume/t/g/%d?wait_ms=20&from_ts_ms=101", p), "")
			if status != 200 || m["count"] != 0.0 || m["next_offset"] != 5.0 {
				t.Fatal(status, m)
			}
		}
		f.awaitStreaming(0)
		f.awaitNoSubscriptions()
	})
}
