package e2e

// Windows of pipelines on real servers: under load, after their messages were deleted, and while a cluster is upgraded.
//
//	AYDER_WINDOWS=100000 go test ./test/e2e -run TestLiveWindowsMissNothing -v -timeout 30m

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

type pipeDescription struct {
	State, Reason         string
	Lag, Rows, Late, Lost int
}

func (p *pipeTest) describe(name string) (d pipeDescription) {
	p.Helper()
	r := p.must(200, "GET", "/broker/pipelines/"+name+"?consistency=leader", "")
	if err := r.JSON(&d); err != nil || d.State == "failed" || d.Late+d.Lost > 0 {
		p.Fatalf("%s: %+v %v", name, d, err)
	}
	return d
}

func (p *pipeTest) caughtUp(name string) {
	p.Helper()
	testkit.Eventually(p.T, name+" reads everything", func() bool { return p.describe(name).Lag == 0 })
}

// counts are the rows of a pipeline that counts, which must all differ.
func (p *pipeTest) counts(name string) map[windowCell]int {
	p.Helper()
	counts := map[windowCell]int{}
	p.rows(name, func(row []byte) {
		var r windowRow
		if err := json.Unmarshal(row, &r); err != nil || counts[r.cell()] > 0 {
			p.Fatalf("%s is there twice, or %v", row, err)
		}
		counts[r.cell()] = r.Count
	})
	return counts
}

// countByK creates the topic "in" and the pipeline "p".
func (p *pipeTest) countByK(partitions int, window string) {
	p.Helper()
	for _, call := range [][2]string{
		{"topics", fmt.Sprintf(`{"name":"in","partitions":%d}`, partitions)},
		{"pipelines", `{"name":"p","into":"rows.p","query":{"source":{"topic":"in"},"window":` + window +
			`,"aggregate":{"group_by":["k"],"measures":[{"op":"count"}]}}}`},
	} {
		if r := p.ask("POST", "/broker/"+call[0], []byte(call[1])); r.Status > 201 { // 200 if it had to be sent again
			p.Fatal(r.String())
		}
	}
}

// produceKeys writes a message for each k below n, once, and waits until "p" has read them.
func (p *pipeTest) produceKeys(n, ts int) {
	p.Helper()
	var lines strings.Builder
	for k := range n {
		fmt.Fprintf(&lines, `{"k":%d,"ts":%d}`+"\n", k, ts)
	}
	p.sent++
	target := fmt.Sprint("/broker/topics/in/produce-ndjson?partition=0&idempotency_key=", p.sent)
	p.must(200, "POST", target, lines.String())
	p.caughtUp("p")
}

func (p *pipeTest) wantCounts(rows, count int) {
	p.Helper()
	testkit.Eventually(p.T, "all rows", func() bool { return p.describe("p").Rows >= rows })
	counts := p.counts("p")
	for cell, n := range counts {
		if n != count || len(counts) != rows {
			p.Fatalf("%+v counts %d, want %d; %d rows, want %d", cell, n, count, len(counts), rows)
		}
	}
}

// AYDER_WINDOWS is the number of windows, over the four set-ups together.
func TestLiveWindowsMissNothing(t *testing.T) {
	windows, err := strconv.Atoi(os.Getenv("AYDER_WINDOWS"))
	if err != nil {
		windows = 800
	}
	for _, c := range []struct{ nodes, loops int }{{1, 4}, {1, 1}, {3, 1}, {3, 4}} {
		t.Run(fmt.Sprintf("nodes=%d,loops=%d", c.nodes, c.loops), func(t *testing.T) {
			o := proc.Options{Args: []string{"--loops", strconv.Itoa(c.loops)}}
			if c.nodes == 1 {
				k := keepUp(t, o, "")
				(&pipeTest{T: t, ask: k.ask}).liveWindows(func() *proc.Server { return k.Server }, windows/4)
				return
			}
			g := runGroup(t, c.nodes, o)
			g.pipeTest(t).liveWindows(func() *proc.Server { return g.leader().Server }, windows/4)
		})
		if testing.Short() {
			break
		}
	}
}

func (g *group) pipeTest(t *testing.T) *pipeTest {
	return &pipeTest{T: t, ask: g.any}
}

// liveWindows produces until so many windows of a millisecond are closed, and compares each with the stored messages.
func (p *pipeTest) liveWindows(leader func() *proc.Server, windows int) {
	const partitions, producers = 8, 16
	p.countByK(partitions, `{"size_ms":1}`)
	for p.describe("p").Rows < windows {
		var done sync.WaitGroup
		var stop atomic.Bool
		s := leader()
		for i := range producers {
			c := s.Connect(p.T)
			done.Go(func() {
				defer c.Close()
				for !stop.Load() { // what was stored counts, whatever the answer is
					_, err := c.Post(fmt.Sprint("/broker/topics/in/produce?partition=", i%partitions), []byte(`{}`))
					if err != nil {
						return
					}
				}
			})
		}
		time.Sleep(time.Duration(min(windows, 2000)) * time.Millisecond)
		stop.Store(true)
		done.Wait()
	}
	p.caughtUp("p")
	got, want, last, messages := p.counts("p"), map[int]int{}, 0, 0
	for partition := range partitions {
		for page := (testkit.Page{Truncated: true}); page.Truncated; {
			target := fmt.Sprintf("/broker/consume/in/g/%d?offset=%d&limit=1000&consistency=leader",
				partition, page.Next)
			r := p.must(200, "GET", target, "")
			if err := r.JSON(&page); err != nil {
				p.Fatal(err)
			}
			for _, m := range page.Messages {
				want[int(m.TimeMs)]++
				last, messages = max(last, int(m.TimeMs)), messages+1
			}
		}
	}
	for start, n := range want {
		if count := got[windowCell{start: start}]; count != n && start != last { // which is still open
			p.Fatalf("the window at %d counts %d of %d messages", start, count, n)
		}
	}
	p.Logf("%d windows, %d messages, none missing", len(got), messages)
}

// The steps since the last state are read again after a restart, so their deleted messages stay on the disk.
func TestPipelineCountsWhatWasDeletedBehindIt(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for disk space to come back")
	}
	t.Parallel()
	k := keepUp(t, proc.Options{Args: boundedLog}, "")
	p := &pipeTest{T: t, ask: k.ask}
	p.countByK(1, `{"size_ms":1000,"ts_field":"ts"}`)
	for range 10 {
		p.produceKeys(500, 1)
	}
	for range 400 {
		p.must(200, "POST", "/broker/topics/fill/produce?partition=0", strings.Repeat("x", 100_000))
	}
	mustKill(t, k.Server) // the journal comes from a checkpoint now
	p.must(200, "POST", "/broker/delete-before", `{"topic":"in","partition":0,"before_offset":5000}`)
	full := logBytes(t, k.Dir)
	p.must(200, "DELETE", "/broker/topics/fill", "")
	testkit.Eventually(t, "the space", func() bool { return logBytes(t, k.Dir) < full/2 })
	mustKill(t, k.Server)
	p.produceKeys(1, 5000)
	p.wantCounts(500, 10)
}

// Pipelines go back and forth between the last release and this program. A window that takes several steps waits until
// every node can apply them.
func TestPipelinesInAMixedCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the last release")
	}
	newer, older := proc.Binary(t), proc.V01.Binary(t)
	t.Parallel()
	g := newGroup(t, 3, proc.Options{Args: []string{ignorePriorities, "--body-bytes", "64KiB"}})
	g.nodes[0].options.Bin = older
	g.start(g.nodes...)
	g.lead(g.nodes[0])
	p := newPipeTest(t, 0, g.pipeTest(t).ask)
	for turn := range 4 {
		g.lead(g.nodes[turn%2])
		for range 6 {
			p.produce()
		}
		p.caughtUp("windows")
		p.caughtUp("pairs")
	}
	p.finish()
	p.check()

	p.must(201, "POST", "/broker/pipelines", `{"name":"p","into":"rows.p","query":{"source":{"topic":"in"},
		"window":{"size_ms":1000000000,"ts_field":"ts"},"aggregate":{"group_by":["n"],"measures":[{"op":"count"}]}}}`)
	testkit.Eventually(t, "it waits for the old node", func() bool {
		g.lead(g.nodes[1])
		r := p.must(200, "GET", "/broker/pipelines/p?consistency=leader", "")
		return strings.Contains(string(r.Body), "upgraded")
	})
	mustStop(t, g.nodes[0].Server)
	g.nodes[0].options.Bin = newer
	g.start(g.nodes[0])
	testkit.Eventually(t, "all rows", func() bool { return p.describe("p").Rows == p.sent })
	rows := map[string]bool{}
	if p.rows("p", func(row []byte) { rows[string(row)] = true }); len(rows) != p.sent {
		t.Errorf("%d different rows, want %d", len(rows), p.sent)
	}
}
