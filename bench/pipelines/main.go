// Command pipelines measures how fast pipelines recover and react, and what they cost, on real servers.
//
//	go run ./bench/pipelines [flags] [PART...]
//
// Without a part it runs them all:
//
//	crash     seconds from kill -9 until a pipeline with a large state reads again
//	failover  the same when a cluster's leader is killed
//	save      the longest produce while such a state is saved, and for as long without a save
//	dedupe    the memory for ten million ids in a server of 1 GiB, and the seconds until it reads again after kill -9
//	lookups   the processor time of a query by key among ten million in 2 GiB, and the memory of ten pipelines on them
//	quiet     how long after a window's end its row comes, if no message follows
//	totals    how long until a live table shows a change, and how many rows it gets for 100,000 messages a second
//	idle      the server's share of a core with a thousand idle pipelines
//	topics    the server's processor time for a message, over ten thousand topics and in one
//
// The large states are a window with a million open groups, and a join that buffers 256 MiB.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"ayder/bench/result"
	"ayder/test/testkit/proc"
)

type part struct {
	name string
	run  func(*config) error
}

var parts = []part{
	{"crash", func(c *config) error { return c.eachLargeState(1, c.resume) }},
	{"failover", func(c *config) error { return c.eachLargeState(3, c.resume) }},
	{"save", func(c *config) error { return c.eachLargeState(1, c.save) }},
	{"dedupe", (*config).duplicates},
	{"lookups", (*config).lookups},
	{"quiet", (*config).quiet},
	{"totals", (*config).totals},
	{"idle", (*config).idle},
	{"topics", (*config).topics},
}

type config struct {
	ayder, dir string
	flags      []string // of ayder
	shrink     int
	rate       int

	part  string // that is running
	out   io.Writer
	facts result.Facts
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "pipelines:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	c := &config{out: out, facts: result.Facts{}}
	f := flag.NewFlagSet("pipelines", flag.ContinueOnError)
	f.StringVar(&c.ayder, "ayder", "", "the server; built from this tree if not given")
	f.StringVar(&c.dir, "dir", "", "where the data goes; the temporary directory if not given")
	f.IntVar(&c.shrink, "shrink", 1, "divides all sizes and durations")
	f.IntVar(&c.rate, "rate", 5000, "topics: live messages a second")
	flags := f.String("args", "", "flags for the servers")
	file := f.String("json", "", "`file` for the figures")
	if err := f.Parse(args); err != nil {
		return err
	}
	c.flags = strings.Fields(*flags)
	chosen, err := choose(f.Args())
	if err != nil {
		return err
	}
	if c.shrink < 1 || c.shrink > 1000 || c.rate < ticksPerSecond {
		return fmt.Errorf("shrink is 1 to 1000, and rate at least %d", ticksPerSecond)
	}
	if c.dir, err = os.MkdirTemp(c.dir, "pipelines"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.dir)) }()
	if c.ayder == "" {
		if c.ayder, err = proc.Build(c.dir); err != nil {
			return err
		}
	}
	for _, p := range chosen {
		c.part = p.name
		if err := p.run(c); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return c.facts.Save(*file)
}

func choose(names []string) (chosen []part, _ error) {
	if len(names) == 0 {
		return parts, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no part %q; go doc ./bench/pipelines lists them", name)
		}
		chosen = append(chosen, parts[i])
	}
	return chosen, nil
}

// report prints a figure, and keeps it as a fact.
func (c *config) report(name string, value float64, unit, remark string) {
	c.facts.Add(c.part+" "+name, value)
	line := fmt.Sprintf("%-9s %-44s %8.2f %-5s %s", c.part, name, value, unit, remark)
	fmt.Fprintln(c.out, strings.TrimSpace(line))
}
