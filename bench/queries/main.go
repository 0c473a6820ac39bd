// Command queries measures the CPU time of queries beside DuckDB's, and what a query does to producers.
//
//	go run ./bench/queries [flags] [PART...]
//
// Without a part it runs both:
//
//	cpu        a filter and a grouping over three shapes of JSON, by the server and by DuckDB, in turns
//	producers  the latency of synced writes, alone and beside queries; with -old also that of another build
//
// The server gets the messages in batches, stores them as it does by default, and is charged with all its CPU time.
// There are more of them than its cache of decompressed batches holds. DuckDB reads the same lines from a plain file in
// the page cache, with one thread. It needs the Python package duckdb.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"ayder/bench/result"
	"ayder/test/testkit/proc"
)

var parts = map[string]func(*config) error{"cpu": (*config).cpu, "producers": (*config).producers}

type config struct {
	ayder, old, python, dir string
	flags                   []string // of ayder
	rounds, shrink          int

	out   io.Writer
	facts result.Facts
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "queries:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	c := &config{out: out, facts: result.Facts{}}
	f := flag.NewFlagSet("queries", flag.ContinueOnError)
	f.StringVar(&c.ayder, "ayder", "", "the server; built from this tree if not given")
	f.StringVar(&c.old, "old", "", "another build of the server, which takes turns with it")
	f.StringVar(&c.python, "python", "python3", "a Python that has the package duckdb; empty leaves DuckDB out")
	f.StringVar(&c.dir, "dir", "", "where the data goes; the temporary directory if not given")
	f.IntVar(&c.rounds, "rounds", 7, "of which the median is shown")
	f.IntVar(&c.shrink, "shrink", 1, "divides all sizes and durations")
	flags := f.String("args", "", "flags for the servers")
	file := f.String("json", "", "`file` for the figures")
	if err := f.Parse(args); err != nil {
		return err
	}
	c.flags = strings.Fields(*flags)
	chosen := f.Args()
	if len(chosen) == 0 {
		chosen = []string{"cpu", "producers"}
	}
	for _, name := range chosen {
		if parts[name] == nil {
			return fmt.Errorf("%q is neither cpu nor producers", name)
		}
	}
	if c.shrink < 1 || c.shrink > 1000 || c.rounds < 1 {
		return errors.New("shrink is 1 to 1000, and rounds at least 1")
	}
	if c.dir, err = os.MkdirTemp(c.dir, "queries"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.dir)) }()
	if c.ayder == "" {
		if c.ayder, err = proc.Build(c.dir); err != nil {
			return err
		}
	}
	for _, name := range chosen {
		if err := parts[name](c); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return c.facts.Save(*file)
}

// printRow prints a row of a Markdown table.
func (c *config) printRow(cells ...string) {
	fmt.Fprintf(c.out, "| %s |\n", strings.Join(cells, " | "))
}

func (c *config) printHead(cells ...string) {
	fmt.Fprintln(c.out)
	c.printRow(cells...)
	fmt.Fprintf(c.out, "|%s\n", strings.Repeat("---|", len(cells)))
}
