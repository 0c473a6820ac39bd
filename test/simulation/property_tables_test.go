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
	"time"

	"ayder/client"
)

// liveTable is a pipeline that updates the topic of its name (decision 0060). Its rows have the column g.
type liveTable struct {
	name    string
	query   string
	options string
	expires bool // so it is empty in the end
}

// addTable gives the chain a random one. Only those that hold no row back read a stage, where closers may have ended.
func (c *chain) addTable() {
	input, at := stage{input: c.feeds[0].table}, c.rawTime()
	t, group := &liveTable{name: c.name + "_table"}, pick("l.g", "l.g, l.v % 3")
	c.table = t
	from := input.sameRows(at) + " l"
	switch pick("totals", "of a stage", "of windows", "of a join", "open windows", "expiry") {
	case "of a stage":
		from = strconv.Quote(pick(c.stages...).name) + " l"
	case "of windows":
		input.window(from, "l.g", "l.v", "l."+at)
		from = "(" + input.query + ") l"
	case "of a join":
		from += fmt.Sprintf(" LEFT JOIN %s r ON l.g = r.g AND r.%s BETWEEN l.%[2]s AND l.%[2]s + %s",
			input.input, at, interval(pick(300, 3000)))
	case "open windows":
		t.options = "emit = 'changes'"
		group += fmt.Sprintf(pick(", TUMBLE(l.%s, %s)", ", HOP(l.%s, %s, INTERVAL 2 SECOND)"), at, interval(1000))
	case "expiry":
		if t.expires = c.timing != fieldTimes; t.expires {
			t.options = "group_expiry = " + interval(pick(500, 3000))
		}
	}
	t.query = "SELECT l.g, count(*) AS n, sum(l.v) AS v, count(DISTINCT l.v % 7) AS d FROM " + from +
		" GROUP BY " + group + pick("", " HAVING count(*) % 3 > 0")
}

func (c *chain) defineTable() {
	time.Sleep(pick(0, rand.N(liveFor/2)))
	statement := fmt.Sprintf("CREATE PIPELINE %s INTO %[1]s", c.table.name)
	if c.table.options != "" {
		statement += " WITH (" + c.table.options + ")"
	}
	for _, s := range c.stages { // which may be yet to come
		if strings.Contains(c.table.query, strconv.Quote(s.name)) {
			c.await("the topic "+s.name, func() error {
				return call(c.admin(), "POST", "/broker/topics", fmt.Sprintf(`{"name":%q}`, s.name), nil)
			})
		}
	}
	c.note("%s AS %s", statement, c.table.query)
	c.sql(statement + " AS " + c.table.query)
}

func (c *chain) checkTable() {
	t := c.table
	c.await("the table "+t.name, func() error {
		var status flowStatus
		if err := call(c.admin(), "GET", "/broker/pipelines/"+t.name+"?consistency=leader", "", &status); err != nil {
			return err
		}
		if status.Skipped+status.Lost > 0 {
			c.found("%s has dropped messages without a cause: %+v", t.name, status)
		}
		if status.Late > 0 {
			c.note("CHECKED %s: %d late", t.name, status.Late)
			return nil
		}
		rows, err := c.readTable(t.name)
		if err != nil {
			return err
		}
		var got, want []string
		for _, row := range rows {
			if row["g"] != closerName {
				got = append(got, textOf(row))
			}
		}
		for _, row := range c.rowsOf(t.query) {
			if !t.expires {
				want = append(want, textOf(row))
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			time.Sleep(time.Minute) // as long as between two closers
			return fmt.Errorf("it has %v, and its query %v; its status is %+v", got, want, status)
		}
		c.note("CHECKED %s: %d equal rows", t.name, len(got))
		return nil
	})
}

// readTable folds the messages of a topic by their keys, as a consumer does.
func (s *site) readTable(topic string) ([]map[string]any, error) {
	var described struct{ Partitions int }
	if err := call(s.admin(), "GET", "/broker/topics/"+topic, "", &described); err != nil {
		return nil, err
	}
	rows := map[string]map[string]any{}
	for partition := range described.Partitions {
		reader := client.Reader{Topic: topic, From: client.Position{Partition: partition}, UntilEnd: true}
		for r, err := range s.admin().ReadFrom(ctx, reader) {
			if err != nil {
				return nil, err
			}
			delete(rows, string(r.Key))
			var row map[string]any
			d := json.NewDecoder(strings.NewReader(string(r.Value)))
			d.UseNumber()
			if d.Decode(&row) == nil { // else it is a tombstone
				rows[string(r.Key)] = row
			}
		}
	}
	return slices.Collect(maps.Values(rows)), nil
}

// backUpWithin copies the log at some moment, and returns what goes back to that.
func (w *world) backUpWithin(d time.Duration) (restore func()) {
	w.main.createTopic("orders", 1) // which a site that has settled must not deny
	w.main.settle()
	time.Sleep(rand.N(d))
	disk, index := pick(w.main.members...).backUp()
	return func() {
		w.main.takeDownAll()
		w.main.rebuildFrom(disk, index)
	}
}

// checkRestoredTables sends more messages first. Producers begin anew, and the backup may be older than a table.
func (w *world) checkRestoredTables(chains []*chain) {
	var running sync.WaitGroup
	until := time.Now().Add(liveFor / 3)
	for _, c := range chains {
		c.feeds[0].kafka = nil
		running.Go(func() { c.feeds[0].run(until) })
		running.Go(c.defineTable)
	}
	running.Wait()
	for _, c := range chains {
		c.checkTable()
	}
}
