// Command queries measures the CPU time of queries beside DuckDB's, and what a query does to producers.
//
//	go run ./bench/queries [flags] [PART...]
//
// Without a part it runs all:
//
//	cpu        the statements of tuned.sql and untuned.sql, by the server and by DuckDB, in turns; see README.md
//	cores      the wall time of groupings over one partition, on all cores and on one
//	producers  the latency of synced writes, alone and beside queries
//
// With -old, cpu and producers also measure another build. DuckDB needs the Python package duckdb.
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

var parts = map[string]func(*config) error{
	"cpu": (*config).cpu, "cores": (*config).cores, "producers": (*config).producers,
}

type config struct {
	ayder, old, python, dir string
	flags                   []string // of ayder
	rounds, shrink          int

	// Of the part cpu.
	statements     []statement
	also           []string // variants
	page, profiles string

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
	f.IntVar(&c.rounds, "rounds", 5, "of which the median is shown")
	f.IntVar(&c.shrink, "shrink", 1, "divides all sizes and durations")
	f.StringVar(&c.page, "page", "", "`file` for the page with the tables of cpu")
	f.StringVar(&c.profiles, "profiles", "", "`directory` for a CPU profile of each statement on each server")
	only := f.String("only", "", "`names` of statements, or tuned or untuned, with commas between them")
	also := f.String("also", "Avro,Protobuf,compressed,evicted", "the servers besides that with recent JSON")
	flags := f.String("args", "", "flags for the servers")
	file := f.String("json", "", "`file` for the figures")
	if err := f.Parse(args); err != nil {
		return err
	}
	c.flags = strings.Fields(*flags)
	if err := c.choose(*only, *also); err != nil {
		return err
	}
	chosen := f.Args()
	if len(chosen) == 0 {
		chosen = []string{"cpu", "cores", "producers"}
	}
	for _, name := range chosen {
		if parts[name] == nil {
			return fmt.Errorf("%q is none of cpu, cores and producers", name)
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

// choose takes the lists of the flags -only and -also.
func (c *config) choose(only, also string) (err error) {
	isComma := func(r rune) bool { return r == ',' }
	c.also = strings.FieldsFunc(also, isComma)
	for _, name := range c.also {
		if !slices.ContainsFunc(variants[1:], func(v variant) bool { return v.name == name }) {
			return fmt.Errorf("%q is none of Avro, Protobuf, compressed and evicted", name)
		}
	}
	if c.page != "" && c.python == "" {
		return errors.New("the page needs DuckDB")
	}
	c.statements, err = chooseStatements(strings.FieldsFunc(only, isComma))
	return err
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
