package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"ayder/bench/result"
)

// contender is one way to answer a question.
type contender struct {
	name string
	ask  func(shape, question) ([]row, time.Duration, error)
}

// The two contenders of DuckDB's. The target is half of the time of the faster.
const (
	duckDBTold     = "DuckDB, given the columns"
	duckDBDetected = "DuckDB, detecting them"
)

func (c *config) linesFile() string { return filepath.Join(c.dir, "lines.ndjson") }

func (c *config) cpu() error {
	return c.withServers(func(servers []*server) (err error) {
		all := []contender{servers[0].contender("SQL", question.asSQL)}
		for _, s := range servers {
			all = append(all, s.contender("JSON form", question.asJSON))
		}
		if c.python != "" {
			var d *duckDB
			if d, err = startDuckDB(c.python); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, d.close()) }()
			all = append(all, d.contenders(c.linesFile())...)
		}
		head := []string{"CPU time, ms", "rows"}
		for _, who := range all {
			head = append(head, who.name)
		}
		c.printHead(append(head, "SQL, MB per CPU second", "SQL / DuckDB")...)
		for _, sh := range shapes {
			if err := c.measureShape(servers, all, sh); err != nil {
				return fmt.Errorf("%s: %w", sh.name, err)
			}
		}
		return nil
	})
}

func (s *server) contender(form string, in func(question, string) request) contender {
	return contender{s.name + ", " + form, func(sh shape, q question) ([]row, time.Duration, error) {
		return s.ask(in(q, sh.name))
	}}
}

func (d *duckDB) contenders(file string) []contender {
	return []contender{
		{duckDBTold, func(_ shape, q question) ([]row, time.Duration, error) {
			return d.ask(fmt.Sprintf(q.sql, fmt.Sprintf("read_ndjson('%s', columns = %s)", file, q.columns)))
		}},
		{duckDBDetected, func(_ shape, q question) ([]row, time.Duration, error) {
			return d.ask(fmt.Sprintf(q.sql, fmt.Sprintf("read_ndjson('%s')", file)))
		}},
	}
}

// measureShape prints a row for each question.
func (c *config) measureShape(servers []*server, all []contender, sh shape) error {
	lines, err := c.fill(servers, sh)
	if err != nil {
		return err
	}
	if err := os.WriteFile(c.linesFile(), lines, 0o600); err != nil {
		return err
	}
	size, count := len(lines), bytes.Count(lines, []byte("\n"))
	for _, q := range sh.questions {
		ms, rows, err := c.takeTurns(all, sh, q)
		if err != nil {
			return fmt.Errorf("%s: %w", q.name, err)
		}
		cells := []string{fmt.Sprintf("%s, %s, %d × %d B", q.name, sh.name, count, size/count), fmt.Sprint(rows)}
		for _, who := range all {
			cells = append(cells, fmt.Sprintf("%.0f", ms[who.name]))
		}
		ours, ratio := ms[all[0].name], ""
		if c.python != "" {
			ratio = fmt.Sprintf("%.2f", ours/min(ms[duckDBTold], ms[duckDBDetected]))
		}
		c.printRow(append(cells, fmt.Sprintf("%.0f", float64(size)/1e3/ours), ratio)...)
	}
	return nil
}

// takeTurns returns each contender's median, and the number of rows, which all must agree on. Round 0 warms them up.
func (c *config) takeTurns(all []contender, sh shape, q question) (ms map[string]float64, rows int, _ error) {
	ms = map[string]float64{}
	var first []row
	for round := range 1 + c.rounds {
		for i, who := range all {
			got, used, err := who.ask(sh, q)
			if round == 0 && i == 0 {
				first = got
			}
			if err == nil {
				err = checkSame(got, first)
			}
			if err != nil {
				return nil, 0, fmt.Errorf("%s: %w", who.name, err)
			}
			if round > 0 {
				fact := fmt.Sprintf("cpu ms %s %s: %s", sh.name, q.name, who.name)
				c.facts.Add(fact, used.Seconds()*1e3)
				ms[who.name] = result.Median(c.facts[fact])
			}
		}
	}
	return ms, len(first), nil
}
