package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
)

// wideGroups is how many groups of a kilobyte make a state that is saved in several pieces.
const wideGroups = 3000

// countWideGroups creates the pipeline "p", which counts by k in the topics "in.*".
func countWideGroups(p *pipetest.Driver) {
	p.Must(201, "POST", "/broker/pipelines", `{"name":"p","into":"rows.p","query":{"source":{"pattern":"in.*"},`+
		`"window":{"size_ms":1000,"ts_field":"ts"},"aggregate":{"group_by":["k","pad"],"measures":[{"op":"count"}]}}}`)
}

// produceWide writes a message for each k below n, once, and waits until "p" has read them.
func produceWide(p *pipetest.Driver, topic string, n, ts int) {
	p.Helper()
	for from := 0; from < n; from += 500 {
		var lines strings.Builder
		for k := from; k < min(n, from+500); k++ {
			fmt.Fprintf(&lines, `{"k":%d,"ts":%d,"pad":"%01000d"}`+"\n", k, ts, k)
		}
		p.Sent++
		target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=0&idempotency_key=%d", topic, p.Sent)
		p.Must(200, "POST", target, lines.String())
	}
	p.CaughtUp("p")
}

// A node gets a journal as files, with the deleted messages that it needs, and then leads with another number of loops.
func TestAPipelineGoesOnFromFetchedFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, leave := range map[string]func(a *archive, n *cluster.Node){
		"far behind": func(a *archive, n *cluster.Node) { a.powerCut(n) },
		"a new member": func(a *archive, n *cluster.Node) {
			a.wipe(n)
			a.change("remove", n)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bulky(t)
			t.Parallel()
			o := servertest.Options{Args: []string{cluster.IgnorePriorities, "--loops=2"}}
			a := &archive{testCluster: startThree(t, o)}
			a.Lead(a.Nodes[0])
			away, p := a.Nodes[2], &pipetest.Driver{TB: t, Do: a.Do}
			countWideGroups(p)
			produceWide(p, "in.a", wideGroups, 1)
			leave(a, away)
			produceWide(p, "in.b", wideGroups, 1)
			p.Must(200, "POST", "/broker/pipelines/p/pause", "")
			p.Must(200, "POST", "/broker/pipelines/p/resume", "")
			produceWide(p, "in.c", wideGroups, 1)
			for _, topic := range []string{"in.a", "in.b", "in.c"} {
				p.Must(200, "POST", "/broker/delete-before",
					fmt.Sprintf(`{"topic":%q,"partition":0,"before_offset":%d}`, topic, wideGroups))
			}
			a.add(2) // so that miss waits for no segment of the journal
			a.miss(away, 3)
			a.powerCut(a.Others(away)...)
			a.Start(a.Others(away)...)
			a.Machine(away).Args = []string{cluster.IgnorePriorities, "--loops=3"}
			a.Begin(away)
			if name == "a new member" {
				a.change("add", away)
				a.change("promote", away)
			}
			a.WaitLog(away, fetching)
			a.mustHaveAll(away)
			a.Lead(away)
			produceWide(p, "in.a", wideGroups, 1)
			erase(t, a.Machine(away))
			a.powerCut(away)
			a.Machine(away).Args = []string{cluster.IgnorePriorities, "--loops=1"}
			a.Start(away)
			a.Lead(away)
			produceWide(p, "in.a", 1, 5000)
			p.WantCounts(wideGroups, 4)
			a.Stop(away)
			mustPassCheck(t, a.Machine(away))
		})
	}
}

// A filter has no state, but the log keeps the messages of its last step, to make their dead letters again.
func TestEraseNamesAFilterThatHoldsDeletedMessages(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", "/broker/topics", `{"name":"in","partitions":1}`)
	s.must("POST", "/broker/pipelines", `{"name":"p","into":"out","dead_letter_topic":"dead",`+
		`"query":{"source":{"topic":"in"},"filter":[{"field":"n","op":"eq","value":1}]}}`)
	s.must("DELETE", "/broker/topics/dead", "")
	s.c.MustProduce(t, "in", 0, []byte(secret+" is no JSON"))
	testkit.Eventually(t, "it fails", func() bool {
		return bodyHas(s.must("GET", "/broker/pipelines/p", ""), `"failed"`)
	})
	s.must("POST", "/broker/delete-before", `{"topic":"in","partition":0,"before_offset":1}`)
	if e := erase(t, s.Server); fmt.Sprint(e.Kept) != "[{pipeline p}]" {
		t.Errorf("%+v, and left are %q", e, secretsOn(s.Disk()))
	}
	s.must("DELETE", "/broker/pipelines/p", "")
	mustErase(t, s.Server)
}
