package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// A feed read as a FeedAPI client does: discovery, then a page after the other for every partition, with the cursor
// kept beside what was read, and discovery again when the token is stale. Every event is there once and in order,
// whatever becomes of servers.

// feedReader is such a client, and a producer of numbered events.
type feedReader struct {
	*testing.T
	ask     func(method, target string, body []byte) testkit.Response // retries until it is answered
	random  *rand.Rand
	topic   string
	token   string
	cursors []string // by partition
	read    []int    // events
	sent    []int
	stale   int // tokens
}

// discover learns the partitions. Where cursors are held they are kept.
func (f *feedReader) discover() {
	f.Helper()
	r := f.ask("GET", "/feed/"+f.topic, nil)
	var d struct {
		Token       string
		Partitions  []struct{ ID string }
		ExactlyOnce bool
	}
	if err := r.JSON(&d); err != nil || r.Status != 200 || d.Token == "" || !d.ExactlyOnce {
		f.Fatal(r.String(), err)
	}
	f.token = d.Token
	for n := len(f.cursors); n < len(d.Partitions); n++ {
		if d.Partitions[n].ID != strconv.Itoa(n) {
			f.Fatal(r.String())
		}
		f.cursors, f.read = append(f.cursors, "_first"), append(f.read, 0)
	}
}

// page reads on in a partition; false if there was nothing.
func (f *feedReader) page(partition int) bool {
	f.Helper()
	target := fmt.Sprintf("/feed/%s?token=%s&partition=%d&cursor=%s&pageSizeHint=%d",
		f.topic, f.token, partition, f.cursors[partition], 1+f.random.IntN(500))
	r := f.ask("GET", target, nil)
	if r.Status == 409 {
		f.stale++
		f.discover()
		return true
	}
	if r.Status != 200 {
		f.Fatalf("%s: %s", target, r.String())
	}
	before, cursor := f.read[partition], ""
	for line := range bytes.Lines(r.Body) {
		var one struct {
			Cursor string
			Data   *struct{ P, N int }
		}
		if err := json.Unmarshal(line, &one); err != nil {
			f.Fatalf("%s: %q: %v", target, line, err)
		}
		if cursor = one.Cursor; cursor != "" {
			continue
		}
		if one.Data == nil || one.Data.P != partition || one.Data.N != f.read[partition] {
			f.Fatalf("%s: %s instead of event %d", target, line, f.read[partition])
		}
		f.read[partition]++
	}
	f.cursors[partition] = cursor
	if cursor == "" {
		f.Fatalf("%s: no cursor in %s", target, r.String())
	}
	return f.read[partition] > before
}

// produce appends count numbered events to a partition, once, however often that has to be tried.
func (f *feedReader) produce(partition, count int) {
	f.Helper()
	for len(f.sent) <= partition {
		f.sent = append(f.sent, 0)
	}
	var lines bytes.Buffer
	for n := range count {
		fmt.Fprintf(&lines, `{"p":%d,"n":%d}`+"\n", partition, f.sent[partition]+n)
	}
	target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=%d&idempotency_key=%d",
		f.topic, partition, f.sent[partition])
	if r := f.ask("POST", target, lines.Bytes()); r.Status != 200 {
		f.Fatalf("%s: %s", target, r.String())
	}
	f.sent[partition] += count
}

// through produces events and reads them, over 4 partitions and then 6; now and then something happens.
func (f *feedReader) through(events int, happens func()) {
	f.Helper()
	partitions := 4
	r := f.ask("POST", "/broker/topics", []byte(`{"name":"`+f.topic+`","partitions":4}`))
	if r.Status != 201 && r.Status != 200 {
		f.Fatal(r.String())
	}
	f.discover()
	const batch, steps = 50, 5
	rounds := events / batch
	for round := range rounds {
		f.produce(round%partitions, batch)
		f.page(f.random.IntN(len(f.cursors)))
		if round == rounds/2 {
			partitions = 6
			r := f.ask("POST", "/broker/topics/"+f.topic+"/partitions", []byte(`{"partitions":6}`))
			if r.Status != 200 {
				f.Fatal(r.String())
			}
		}
		if round%(rounds/steps) == rounds/steps-1 {
			happens()
		}
	}
	testkit.Eventually(f.T, "the feed has been read to its end", func() bool {
		whole := len(f.cursors) == partitions
		for p := range f.cursors {
			f.page(p)
			whole = whole && f.read[p] == f.sent[p]
		}
		return whole
	})
	if f.stale == 0 {
		f.Error("nobody told of the new partitions")
	}
}

func TestFeedSurvivesPowerCuts(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	f := &feedReader{T: t, random: testkit.Random(t), topic: "numbers", ask: s.do}
	f.through(testkit.BriefOrLong(2000, 10_000), s.crash)
}

// Cursors are good on every node, and after a change of leaders.
func TestFeedSurvivesFailOver(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{})
	f := &feedReader{T: t, random: testkit.Random(t), topic: "numbers"}
	f.ask = func(method, target string, body []byte) testkit.Response {
		if method == "GET" {
			target += "&consistency=leader"
			if target == "/feed/numbers&consistency=leader" {
				target = "/feed/numbers?consistency=leader"
			}
		}
		return g.Do(method, target, body)
	}
	f.through(testkit.BriefOrLong(1000, 4000), func() {
		leader := g.Leader()
		g.Crash(leader)
		for p := range f.cursors {
			f.page(p)
		}
		g.Start(leader)
	})
	f.ask = func(method, target string, body []byte) testkit.Response { // everywhere, also where one may be behind
		r, err := g.Ask(g.Nodes[f.random.IntN(3)], method, target, body)
		testkit.Must(t, err)
		return r
	}
	clear(f.read)
	for p := range f.cursors {
		f.cursors[p] = "_first"
		testkit.Eventually(t, "every node's part was read", func() bool {
			f.page(p)
			return f.read[p] == f.sent[p]
		})
	}
}
