package main

import (
	"fmt"
	"reflect"
	"runtime"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
)

// groupings are the statements of the part cores: with few groups, with many, and with one for each message.
var groupings = []string{"sum", "users", "ids"}

// cores compares a server that has all cores with one that believes it has one. Both must give the same rows.
func (c *config) cores() error {
	statements, err := chooseStatements(groupings)
	if err != nil {
		return err
	}
	builds := []build{
		{variant{name: "all cores"}, c.ayder}, {variant{name: "one core", env: []string{"GOMAXPROCS=1"}}, c.ayder},
	}
	return c.withBuilds(builds, func(servers []*server) error {
		if err := c.sendClicks(servers); err != nil {
			return err
		}
		c.printHead(fmt.Sprint(runtime.GOMAXPROCS(0), " cores, one partition"), "wall time, ms", "CPU time, ms",
			"wall ÷ CPU", "wall time on one core", "CPU time on one core")
		for _, st := range statements {
			if err := c.measureCores(servers, st); err != nil {
				return fmt.Errorf("%s: %w", st.name, err)
			}
		}
		return nil
	})
}

func (c *config) sendClicks(servers []*server) error {
	clicks := newTopics(c.shrink)[0]
	clicks.partitions = 1
	messages := clicks.messages(inJSON)
	for _, s := range servers {
		if err := clicks.send(s, messages); err != nil {
			return err
		}
		if err := procfs.AwaitRest(s.Pid(), restCPU, restSpan); err != nil {
			return err
		}
	}
	return nil
}

// measureCores prints a row. Round 0 warms the servers up.
func (c *config) measureCores(servers []*server, st statement) error {
	fact := func(figure string, s *server) string { return fmt.Sprintf("%s %s: %s", figure, st.name, s.name) }
	var first []row
	for round := range 1 + c.rounds {
		for _, s := range servers {
			began := time.Now()
			rows, used, err := s.ask(st.request())
			took := time.Since(began)
			if first == nil {
				first = rows
			}
			if err != nil {
				return err
			} else if !reflect.DeepEqual(rows, first) {
				return fmt.Errorf("on %s, the rows differ", s.name)
			}
			if round > 0 {
				c.facts.Add(fact("wall ms", s), took.Seconds()*1e3)
				c.facts.Add(fact("cpu ms", s), used.Seconds()*1e3)
				c.facts.Add(fact("wall/cpu", s), took.Seconds()/used.Seconds())
			}
		}
	}
	median := func(format, figure string, s *server) string {
		return fmt.Sprintf(format, result.Median(c.facts[fact(figure, s)]))
	}
	all, one := servers[0], servers[1]
	c.printRow(st.title, median("%.0f", "wall ms", all), median("%.0f", "cpu ms", all), median("%.2f", "wall/cpu", all),
		median("%.0f", "wall ms", one), median("%.0f", "cpu ms", one))
	return nil
}
