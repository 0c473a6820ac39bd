package integration

import (
	"testing"
	"time"

	"ayder/server/servertest"
)

// In Berlin, the last Sunday of October has 25 hours. That of 2100 is the 31st, and so ends the month too.
func TestTheClockClosesADayOf25Hours(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p := patternTest{t, s.Addr, "dev"}
	sunday := time.Date(2100, 10, 30, 22, 0, 0, 0, time.UTC)
	create := func(name, size, columns string) {
		p.sql("CREATE OR REPLACE PIPELINE "+name+" INTO "+name+" AS SELECT window_start AS s, window_end AS e, "+
			columns+" AS n FROM sales GROUP BY TUMBLE(_time, INTERVAL '"+size+"', 'Europe/Berlin')", `"ok":true`)
	}
	s.SetClock(sunday.Add(-time.Minute))
	p.put("sales", `{"n":1}`)
	create("days", "1 day", "count(*)")
	create("months", "1 month", "sum(n)")
	s.SetClock(sunday)
	p.put("sales", `{"n":2}`)
	const saturday = `{"s":"2100-10-29T22:00:00Z","e":"2100-10-30T22:00:00Z","n":1}`
	p.awaitRows("SELECT * FROM days", saturday)

	s.SetClock(sunday.Add(24*time.Hour + 30*time.Minute))
	p.put("sales", `{"n":4}`)
	p.awaitText("GET /broker/pipelines/days", `"scanned":3`)
	s.crash()
	p.addr = s.Addr
	create("days", "1 day", "sum(n)") // its open window is rebuilt
	p.awaitRows("SELECT * FROM days", saturday)

	p.awaitText("GET /broker/pipelines/days", `"waiting_for"`)
	p.awaitText("GET /broker/pipelines/months", `"waiting_for"`)
	s.Pass(30 * time.Minute)
	p.awaitRows("SELECT * FROM days", saturday+`,{"s":"2100-10-30T22:00:00Z","e":"2100-10-31T23:00:00Z","n":6}`)
	p.awaitRows("SELECT * FROM months", `{"s":"2100-09-30T22:00:00Z","e":"2100-10-31T23:00:00Z","n":7}`)
}
