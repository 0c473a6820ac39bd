package console_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"ayder/bench/procfs"
	"ayder/test/testkit/proc"
)

// A measurement, which judges no time: how fast the pages of a large server are, and what a producer notices of them.
//
//	AYDER_CONSOLE_SCALE=1 go test ./api/internal/console -run TestAtScale -v

const (
	scaleTopics   = 10_000 // of eight partitions
	scaleGroups   = 1000
	scaleMessages = 10_000_000
	scaleRounds   = 5
)

// scalePages are views, each with a selector that finds something once the view has its data.
var scalePages = [][2]string{
	{"#/", ".halves .panel:first-child tbody tr"},
	{"#/topics", "tbody tr"},
	{"#/topics?sort=-bytes&offset=5000", "tbody tr"},
	{"#/topics/big", "tbody tr"},
	{"#/groups", "tbody tr"},
	{"#/groups/group-0", "tbody tr"},
	{"#/messages/big", ".messages li"},
	{"#/messages/big?start=offset&offset=600000", ".messages li"},
	{"#/messages/big?start=time&time=2024-02-01T00:00:00", ".messages li"},
	{"#/queries/big", "select option"},
	{"#/pipelines", ".empty:not([hidden])"},
	{"#/schemas", ".empty:not([hidden])"},
	{"#/cluster", "tbody tr"},
	{"#/latency", ".plot"},
}

func TestAtScale(t *testing.T) {
	if os.Getenv("AYDER_CONSOLE_SCALE") == "" {
		t.Skip("AYDER_CONSOLE_SCALE is not set")
	}
	s := proc.Run(t, proc.Options{DefaultSizes: true, Env: tokens})
	fillAtScale(t, s)
	p := openTab(t)
	p.open(s.Addr, "dev", "#/kv")
	for _, page := range scalePages {
		var times, work []float64
		for range scaleRounds {
			before, _ := procfs.RunTime(s.Pid())
			times = append(times, p.timeToShow(page[0], page[1]))
			after, _ := procfs.RunTime(s.Pid())
			work = append(work, (after-before).Seconds()*1000)
		}
		t.Logf("%-52s median %4.0f ms, worst %4.0f ms; the server's processor time %5.1f ms",
			page[0], median(times), slices.Max(times), median(work))
	}
	t.Logf("a search through all messages: %.0f ms", p.timeToShow("#/messages/big?in=key&for=none", ".live"))
	p.view("#/topics")
	p.do(chromedp.Reload())
	p.until(`document.querySelector("tbody tr")`)
	t.Logf("loading the console itself: %s ms",
		p.ask(`Math.round(performance.getEntriesByType("navigation")[0].domContentLoadedEventEnd)`))

	open := []string{"", "#/", "#/groups", "#/messages/big"}
	waits := map[string]*[3][]float64{}
	for range scaleRounds {
		for _, view := range open {
			p.do(navigate("about:blank"))
			if view != "" {
				p.open(s.Addr, "dev", view)
			}
			time.Sleep(time.Second)
			if waits[view] == nil {
				waits[view] = new([3][]float64)
			}
			for i, us := range produceFor(t, s, 6*time.Second) {
				waits[view][i] = append(waits[view][i], us)
			}
		}
	}
	for _, view := range open {
		w := waits[view]
		t.Logf("produce with %-16q p50 %5.0f µs, p99 %5.0f µs, p99.9 %5.0f µs (p99 of each round: %.0f)",
			view, median(w[0]), median(w[1]), median(w[2]), w[1])
	}
}

// timeToShow is the milliseconds from choosing a view until a frame with its data is drawn.
func (p *tab) timeToShow(view, selector string) float64 {
	p.Helper()
	p.view("#/kv")
	p.until(`document.querySelector("main").dataset.view === "kv"`)
	ms, err := strconv.ParseFloat(p.ask(`new Promise((done) => {
		const began = performance.now();
		location.hash = `+quoted(view)+`;
		const look = () => document.querySelector("main:not([data-view=kv]) " + `+quoted(selector)+`)
			? setTimeout(() => done(performance.now() - began)) : requestAnimationFrame(look);
		look();
	})`), 64)
	if err != nil {
		p.Fatal(err)
	}
	return ms
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// produceFor sends one durable message after the other, and returns p50, p99 and p99.9 in microseconds.
func produceFor(t *testing.T, s *proc.Server, d time.Duration) [3]float64 {
	c := s.Connect(t)
	defer c.Close()
	var waits []float64
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		if _, err := c.Produce("big", 0, []byte(`{"id":1,"country":"DE","amount":1}`)); err != nil {
			t.Fatal(err)
		}
		waits = append(waits, float64(time.Since(began).Microseconds()))
	}
	slices.Sort(waits)
	return [3]float64{waits[len(waits)/2], waits[len(waits)*99/100], waits[len(waits)*999/1000]}
}

func fillAtScale(t *testing.T, s *proc.Server) {
	t.Helper()
	const writers, batch = 20, 10_000
	failed := make(chan error, writers)
	for w := range writers {
		c := s.Connect(t)
		go func() {
			var err error
			for i := w; i < scaleTopics && err == nil; i += writers {
				_, err = c.Produce(fmt.Sprint("topic-", i), 0, []byte("x"))
				for part := 0; part < 8 && i < scaleGroups && err == nil; part++ {
					err = c.Commit(fmt.Sprint("topic-", i), fmt.Sprint("group-", i), part, 0)
				}
			}
			failed <- err
		}()
	}
	for range writers {
		if err := <-failed; err != nil {
			t.Fatal(err)
		}
	}
	c := s.Connect(t)
	var lines strings.Builder
	for n := range batch {
		fmt.Fprintf(&lines, `{"id":%d,"country":"C%d","amount":%d}`+"\n", n, n%7, n%400)
	}
	for i := range scaleMessages / batch {
		if _, err := c.ProduceLines("big", i%8, []byte(lines.String())); err != nil {
			t.Fatal(err)
		}
	}
	post(t, s, "/broker/commit", `{"topic":"big","group":"group-0","partition":0,"offset":1000}`)
}
