//go:build sim

package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/raftlog"
)

const (
	chainsPerRun = 3
	liveFor      = 15 * time.Second
)

// TestPipelineProperty checks the rule of decision 0056 with random chains of pipelines. If late, skipped and lost are
// 0, a pipeline's rows are those of its query. If each input partition is in order, those counts are 0. Each chain has
// a live table beside it, which must also equal its query after a restore.
func TestPipelineProperty(t *testing.T) {
	roundTrip, latency := between(50*time.Microsecond, 10*ms), between(50*time.Microsecond, 10*ms)
	w := newWorld(t, setup{
		nodes: pick(1, 1, 3), varied: true, roundTrip: roundTrip, jitter: roundTrip / 4,
		disk: aoftest.Speed{Latency: latency, Jitter: latency},
	})
	w.shrinkSteps()
	w.await("the cluster's version, before which the rules of 0.8.0 apply", func() error {
		return w.main.members[0].server.Broker().Require(raftlog.VersionDeadlines)
	})
	var chains []*chain
	for i := range chainsPerRun {
		chains = append(chains, w.newChain(fmt.Sprint("chain", i+1)))
	}
	var running sync.WaitGroup
	until := time.Now().Add(liveFor)
	for _, c := range chains {
		for _, f := range c.feeds {
			running.Go(func() { f.run(until) })
		}
		running.Go(func() { c.operate(until) })
		running.Go(c.defineTable)
	}
	var restore func()
	if oneIn(3) {
		running.Go(func() { restore = w.backUpWithin(liveFor) })
	}
	kinds := faultsNamed([]string{"kill", "power", "stop", "blackout", "transfer", "checkpoint"}, w.nodes)
	for range pick(0, 1, 2, 3) {
		time.Sleep(rand.N(liveFor / 2))
		w.inject(pick(kinds...), w.victim(), between(20*ms, lateBy))
	}
	running.Wait()
	time.Sleep(time.Until(until.Add(time.Minute)))
	for _, c := range chains {
		c.check()
		c.checkTable()
	}
	if restore != nil {
		restore()
		w.checkRestoredTables(chains)
	}
}

// chain is one to three pipelines, each of which reads the one before.
type chain struct {
	*site
	name   string
	length int
	stages []*stage
	feeds  []*feed
	table  *liveTable
	began  time.Time // when the first stage was created

	timing        timing
	age           time.Duration // of the times that live messages bring
	grainMs       int64         // of those times
	groups        int
	disorderOneIn int // of the messages; 0: each partition is in order

	needsClosers  bool // the clock does not close all its windows
	closersMayEnd bool // at an inner join, after which only the times move that a pipeline passes on
}

func (w *world) newChain(name string) *chain {
	c := &chain{
		site: w.main, name: name, length: 1 + rand.N(3), timing: pick(serverStamps, producerStamps, fieldTimes),
		grainMs: pick[int64](1, 100, 500), groups: pick(2, 4, 12),
	}
	if c.needsClosers = c.timing != serverStamps; c.needsClosers {
		c.age, c.disorderOneIn = pick(0, time.Hour), pick(0, 0, 0, 4, 30)
	}
	w.note("%s goes by %s, %v old; one in %d is out of order", name, c.timing, c.age, c.disorderOneIn)
	for range c.length {
		c.addStage()
	}
	c.addTable()
	for _, f := range c.feeds {
		if oneIn(2) {
			f.importHistory(rand.N(liveFor))
		}
	}
	return c
}

// operate creates the pipelines, often behind a backlog, and then pauses and replaces some.
func (c *chain) operate(until time.Time) {
	for i, s := range c.stages {
		time.Sleep(pick(0, 0, rand.N(liveFor/2)))
		fromLatest := i == 0 && s.grouped && len(c.feeds) == 1 && !strings.Contains(s.query, "l.n") && oneIn(3)
		if fromLatest {
			s.options = append(s.options, "start = 'latest'")
		}
		if i == 0 {
			c.began = time.Now()
		}
		c.define(s)
		if fromLatest {
			s.sinceMs = c.feeds[0].newestMs()
		}
	}
	for sleepBefore(until, rand.N(liveFor)) {
		if s := pick(c.stages...); s.grouped && !s.replaced {
			s.replaced = true
			c.define(s)
		} else {
			c.do("POST", "/broker/pipelines/"+s.name+"/pause", "")
			time.Sleep(rand.N(4 * time.Second))
			c.do("POST", "/broker/pipelines/"+s.name+"/resume", "")
		}
	}
}

func (c *chain) define(s *stage) {
	c.note("%s", s.statement())
	c.sql(s.statement())
}

// sql runs a statement that is safe to repeat.
func (s *site) sql(statement string) (rows []map[string]any) {
	s.await(statement, func() error {
		result, err := s.admin().SQL(ctx, statement)
		rows = result.Rows
		return err
	})
	return rows
}

func (c *chain) check() {
	ordered := c.disorderOneIn == 0 && !slices.ContainsFunc(c.feeds, (*feed).overslept)
	var dumped sync.Once
	for i, s := range c.stages {
		c.await("the pipeline "+s.name, func() error {
			var status flowStatus
			target := "/broker/pipelines/" + s.name + "?consistency=leader"
			if err := call(c.admin(), "GET", target, "", &status); err != nil {
				return err
			}
			if status.Skipped+status.Lost > 0 || (ordered && status.Late > 0) {
				c.dump()
				c.found("%s has dropped messages without a cause: %+v", s.name, status)
			}
			if status.Late > 0 {
				c.note("CHECKED %s: %d late", s.name, status.Late)
				return nil
			}
			err := c.compare(s, s.currentQuery())
			if before := c.stages[max(i-1, 0)]; err == nil && s.followsFilter(before) {
				from := strings.Replace(s.currentQuery(), s.input+" l", before.input+" l", 1)
				err = c.compare(s, strings.Replace(from, " GROUP BY ", " WHERE l.kept GROUP BY ", 1))
			}
			if err != nil {
				time.Sleep(time.Minute) // as long as between two closers
				dumped.Do(c.dump)
				return fmt.Errorf("%w; its status is %+v", err, status)
			}
			c.note("CHECKED %s: equal; in order: %v", s.name, ordered)
			return nil
		})
	}
}

// followsFilter reports whether one statement can do the work of both.
func (s *stage) followsFilter(before *stage) bool {
	return s.grouped && !s.nested && !strings.Contains(s.query, " JOIN ") &&
		strings.HasPrefix(before.query, "SELECT * ")
}

// compare wants each row of a query once, and no other. Rows from before a replacement lack its column.
func (c *chain) compare(s *stage, query string) error {
	want := map[string][]map[string]any{}
	for _, row := range c.rowsOf(query) {
		want[textOf(row)] = append(want[textOf(row)], row)
	}
	for _, row := range c.rowsOf("SELECT * FROM " + strconv.Quote(s.name)) {
		text := textOf(row)
		i := slices.IndexFunc(want[text], func(wanted map[string]any) bool {
			return row[addedColumn] == nil || row[addedColumn] == wanted[addedColumn]
		})
		if i < 0 {
			return fmt.Errorf("it has a row that the query lacks: %v", row)
		}
		want[text] = slices.Delete(want[text], i, i+1)
	}
	for _, text := range slices.Sorted(maps.Keys(want)) {
		if rows := want[text]; len(rows) > 0 && (s.sinceMs == 0 || msOf(rows[0]["at"]) > s.sinceMs) {
			return fmt.Errorf("it lacks the row %s", text)
		}
	}
	return nil
}

// rowsOf leaves out those of the closers, whose own windows stay open.
func (c *chain) rowsOf(query string) []map[string]any {
	return slices.DeleteFunc(c.sql(query), func(row map[string]any) bool { return row["g"] == closerName })
}

func textOf(row map[string]any) string {
	row = maps.Clone(row)
	delete(row, addedColumn)
	return fmt.Sprint(row)
}

// msOf takes a time in a row.
func msOf(value any) int64 {
	if n, ok := value.(json.Number); ok {
		ms, _ := n.Int64() // the feeds write whole numbers
		return ms
	}
	t, _ := time.Parse(time.RFC3339, value.(string)) // the server has written it
	return t.UnixMilli()
}

// dump logs what is needed to understand a finding.
func (c *chain) dump() {
	for _, f := range c.feeds {
		for _, s := range f.sales {
			c.note("%s/%d has got %s %d of %s at %s", s.lane.topic, s.lane.partition, s.group, s.amount,
				timeOfDay(s.ms), timeOfDay(s.stored.UnixMilli()))
		}
	}
	for _, s := range c.stages {
		for _, row := range c.sql("SELECT _time, * FROM " + strconv.Quote(s.name)) {
			c.note("%s has written %v", s.name, row)
		}
	}
}
