package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

// interruptLookups replaces the prices that a pipeline has seen, has compaction remove them, and then calls interrupt.
func interruptLookups(p *pipetest.Driver, servers []*servertest.Server, interrupt func()) {
	l, t := p.Prices(), p.TB.(*testing.T)
	for range 2 {
		l.Change()
		l.Order()
		l.Change()
		for _, s := range servers {
			erase(t, s)
		}
		var left struct{ Rows []struct{ Replaced int } }
		r := p.Must(200, "POST", "/broker/sql",
			"SELECT count(*) - count(DISTINCT _key) AS replaced FROM prices WITH (changes = true)")
		if err := r.JSON(&left); err != nil || left.Rows[0].Replaced != 0 {
			t.Fatalf("the table was not compacted: %s", &r)
		}
		interrupt()
		l.Order()
	}
	l.Verify()
}

func TestLookupsSurviveACrash(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	interruptLookups(&pipetest.Driver{TB: t, Do: s.do}, []*servertest.Server{s.Server}, s.crash)
}

func TestLookupsSurviveARestore(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	interruptLookups(&pipetest.Driver{TB: t, Do: s.do}, []*servertest.Server{s.Server}, func() {
		dir := restoredCopy(t, asker{t, s.Addr})
		testkit.Must(t, s.Kill())
		s.LoadDir(os.DirFS(dir))
		s.start()
	})
}

func TestLookupsSurviveAFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	var servers []*servertest.Server
	for _, n := range c.Nodes {
		servers = append(servers, c.Machine(n))
	}
	interruptLookups(&pipetest.Driver{TB: t, Do: c.Do}, servers, func() {
		old := c.Leader()
		c.Crash(old)
		c.Leader()
		c.Start(old)
	})
}

func TestAPipelineTellsOfItsTable(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p := &pipetest.Driver{TB: t, Do: s.do}
	l := p.Prices()
	s.must("POST", "/broker/topics/prices/produce?key=other", "no JSON")
	s.must("POST", "/broker/topics/orders/produce", `{"item":"other"}`)
	l.Order()
	var d struct {
		Tables []struct {
			Topic         string
			Rows, Skipped int
		}
	}
	r := s.must("GET", "/broker/pipelines/priced", "")
	if err := r.JSON(&d); err != nil || fmt.Sprint(d.Tables) != "[{prices 9 1}]" {
		t.Errorf("%s, %v", &r, err)
	}
	if out := clitest.Must(t, s.Addr, "", "pipeline", "describe", "priced"); !strings.Contains(out, "keyless") {
		t.Error(out)
	}

	p.Must(201, "POST", "/broker/sql",
		"CREATE PIPELINE plain INTO enriched AS SELECT p.price FROM orders o JOIN TABLE prices p ON p._key = o.item")
	p.Settled("plain")
	if kept := fmt.Sprint(erase(t, s.Server).Kept); kept != "[{pipeline priced}]" {
		t.Errorf("erasing has kept %s", kept)
	}

	s.must("DELETE", "/broker/topics/prices", "")
	s.must("POST", "/broker/topics/orders/produce", "{}")
	p.Await("priced", "names the table", func(d pipetest.Description) bool {
		return d.State == "waiting" && strings.Contains(d.Reason, `"prices"`)
	})
	s.must("POST", "/broker/topics", `{"name":"prices","compact":true}`)
	p.Settled("priced")
	l.Change()
	l.Order()
	l.Verify()
}

// A part of a table would give wrong rows, so the query is not just truncated.
func TestATableNeedsMemoryForItsKeysAlone(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--memory-limit=128MiB"}})
	s.must("POST", "/broker/topics", `{"name":"t","compact":true}`)
	s.must("POST", "/broker/topics/in/produce", `{"k":0}`)
	const lookup = `SELECT length(t.pad) AS n FROM "in" i JOIN TABLE t ON t._key = i.k`
	var a struct {
		Rows   []struct{ N int }
		Limits struct {
			Bytes int `json:"memory_bytes"`
		}
	}
	r := s.must("POST", "/broker/sql", lookup)
	testkit.Must(t, r.JSON(&a))
	pad := strings.Repeat("x", 512<<10)
	for key := range a.Limits.Bytes/len(pad) + 1 {
		s.must("POST", fmt.Sprint("/broker/topics/t/produce?key=", key), `{"pad":"`+pad+`"}`)
	}
	r = s.must("POST", "/broker/sql?timeout_ms=60000", lookup)
	if err := r.JSON(&a); err != nil || len(a.Rows) != 1 || a.Rows[0].N != len(pad) {
		t.Errorf("%s, %v", &r, err)
	}
	for key := 0; key < a.Limits.Bytes/32; {
		var lines []byte
		for ; len(lines) < 256<<10; key++ {
			lines = fmt.Appendf(lines, `{"key":"k%d","value":1}`+"\n", key)
		}
		s.must("POST", "/broker/topics/t/produce-ndjson?envelope=1&route=key", string(lines))
	}
	for _, statement := range []string{lookup, "SELECT count(*) FROM t"} {
		r = s.do("POST", "/broker/sql?timeout_ms=60000", []byte(statement))
		if r.Status != 400 || !strings.Contains(string(r.Body), "do not fit") {
			t.Errorf("%.200s", &r)
		}
	}
	s.must("POST", "/broker/sql?timeout_ms=60000", "SELECT count(*) FROM t WITH (changes = true)")
}
