package integration

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// importer sends the numbers from 0 on, and knows how far it is only from the server's answers.
type importer struct {
	number        int
	at, conflicts atomic.Int64
}

func (w *importer) run(ctx context.Context, c *cluster.Client, stop *atomic.Bool) error {
	defer c.Close()
	for from := ""; !stop.Load(); {
		at := w.at.Load()
		answer := struct{ Position string }{fmt.Sprint(at + 2)}
		r, err := c.Do(ctx, "POST",
			fmt.Sprintf("/broker/topics/t/produce-ndjson?partition=0&writer=w%d&from=%s&to=%d", w.number, from, at+2),
			fmt.Appendf(nil, "[%d,%d]\n[%[1]d,%[3]d]", w.number, at, at+1))
		if err != nil || (r.Status != 200 && r.Status != 409) || r.JSON(&answer) != nil {
			return fmt.Errorf("writer %d: %v, %v", w.number, &r, err)
		}
		if from = answer.Position; from != strconv.FormatInt(w.at.Add(2), 10) {
			return fmt.Errorf("writer %d was at %d, and is told %q", w.number, at, from)
		}
		if r.Status == 409 {
			w.conflicts.Add(1)
		}
	}
	return nil
}

func TestWritersImportOnceOverFailovers(t *testing.T) {
	testkit.Slow(t)
	c := servertest.StartCluster(t, 3, servertest.Options{})
	c.Delay(2 * time.Millisecond)
	var writers [50]importer
	var running sync.WaitGroup
	var stop atomic.Bool
	t.Cleanup(running.Wait)
	for i := range writers {
		writers[i].number = i
		running.Go(func() {
			if err := writers[i].run(t.Context(), c.NewClient(i%3), &stop); err != nil {
				t.Error(err)
			}
		})
	}
	sum := func() (messages, conflicts int64) {
		for i := range writers {
			messages, conflicts = messages+writers[i].at.Load(), conflicts+writers[i].conflicts.Load()
		}
		return messages, conflicts
	}
	deaths := 0
	for before, conflicts := sum(); deaths < testkit.BriefOrLong(2, 20) || conflicts == 0; before, conflicts = sum() {
		testkit.Eventually(t, "more messages", func() bool { now, _ := sum(); return now > before+500 })
		old := c.Leader()
		testkit.Must(t, c.Machine(old).PowerCut())
		c.Leader(old)
		c.Start(old)
		deaths++
		if deaths == 100 {
			t.Fatal("no retry has met its first attempt")
		}
	}
	stop.Store(true)
	running.Wait()

	messages, conflicts := sum()
	all, next := c.Holds(c.Leader(), "t", 0, int(messages)), [len(writers)]int{}
	for offset, value := range all {
		var w, n int
		if _, err := fmt.Sscanf(string(value), "[%d,%d]", &w, &n); err != nil || n != next[w] {
			t.Fatalf("offset %d is %s, want number %d", offset, value, next[w])
		}
		next[w]++
	}
	c.MustAllHold("t", 0, all)
	t.Logf("%d messages, %d deaths of the leader, %d retries refused", len(all), deaths, conflicts)
}
