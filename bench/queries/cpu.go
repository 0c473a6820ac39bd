package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
)

const duckDBName = "DuckDB"

// contender is one way to answer a statement.
type contender struct {
	name   string
	rounds int
	ask    func(statement) ([]row, time.Duration, error)
}

// outcome is a statement with the median of each contender, in ms.
type outcome struct {
	statement
	rows int
	ms   map[string]float64
}

// comparison is a run of the part cpu.
type comparison struct {
	*config
	contenders []contender // the rows of the first are taken to be right
	outcomes   []outcome
	clickBytes int
	duckDB     string // its version
}

func (c *config) cpu() error {
	builds := []build{{variants[0], c.ayder}}
	for _, v := range variants[1:] {
		if slices.Contains(c.also, v.name) {
			builds = append(builds, build{v, c.ayder})
		}
	}
	if c.old != "" {
		builds = append(builds, build{variant{name: otherBuild, encoding: inJSON}, c.old})
	}
	return c.withBuilds(builds, (&comparison{config: c}).compare)
}

func (c *comparison) compare(servers []*server) (err error) {
	topics, err := c.prepare(servers)
	if err != nil {
		return err
	}
	if c.python != "" {
		var d *duckDB
		if d, err = startDuckDB(c.python); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, d.close()) }()
		if c.duckDB, err = d.version(); err != nil {
			return err
		}
		c.contenders = append(c.contenders, d.contender(topics, c.dir, c.rounds))
	}
	for _, s := range servers {
		who := contender{s.name, 1, func(st statement) ([]row, time.Duration, error) { return s.ask(st.request()) }}
		if s == servers[0] || s.name == otherBuild {
			who.rounds = c.rounds
		}
		c.contenders = append(c.contenders, who)
	}
	fmt.Fprint(c.out, "\n", c.head())
	for _, st := range c.statements {
		o, err := c.takeTurns(st)
		if err = errors.Join(err, c.saveProfiles(servers, st)); err != nil {
			return fmt.Errorf("%s: %w", st.name, err)
		}
		c.outcomes = append(c.outcomes, o)
		fmt.Fprint(c.out, c.line(o))
	}
	fmt.Fprint(c.out, c.meanLine(c.outcomes))
	return c.writePage()
}

// prepare fills the servers, and waits until they have nothing else to do.
func (c *comparison) prepare(servers []*server) (topics []*topic, err error) {
	for _, s := range servers {
		err = errors.Join(err, s.registerSchema())
	}
	if err != nil {
		return nil, err
	}
	topics = newTopics(c.shrink)
	if c.clickBytes, err = c.load(topics, servers); err != nil {
		return nil, err
	}
	for _, s := range servers {
		if s.settle != nil {
			err = errors.Join(err, s.settle(s))
		}
	}
	for _, s := range servers {
		err = errors.Join(err, s.awaitRest())
	}
	return topics, err
}

// takeTurns fails unless all contenders give the same rows in every round.
func (c *comparison) takeTurns(st statement) (outcome, error) {
	o := outcome{statement: st, ms: map[string]float64{}}
	var want []row
	for round := range c.rounds {
		for i, who := range c.contenders {
			if round >= who.rounds {
				continue
			}
			got, used, err := who.ask(st)
			if round == 0 && i == 0 {
				want, o.rows = got, len(got)
			}
			if err == nil {
				err = checkSame(got, want, st.tolerance())
			}
			if err != nil {
				return o, fmt.Errorf("%s: %w", who.name, err)
			}
			fact := fmt.Sprintf("cpu ms %s: %s", st.name, who.name)
			c.facts.Add(fact, used.Seconds()*1e3)
			o.ms[who.name] = result.Median(c.facts[fact])
		}
	}
	return o, nil
}

// saveProfiles has each server repeat a statement while it is profiled.
func (c *config) saveProfiles(servers []*server, st statement) error {
	if c.profiles == "" {
		return nil
	}
	for _, s := range servers {
		saved := make(chan error, 1)
		go func() {
			r, err := testkit.Ask(s.Addr, "GET", "/debug/pprof/profile?seconds=2", nil)
			file := filepath.Join(c.profiles, st.name+"."+s.name+".pprof")
			saved <- errors.Join(testkit.Succeeded(r, err), os.WriteFile(file, r.Body, 0o644))
		}()
		var err error
		for err == nil && len(saved) == 0 {
			_, _, err = s.ask(st.request())
		}
		if err = errors.Join(err, <-saved); err != nil {
			return err
		}
	}
	return nil
}
