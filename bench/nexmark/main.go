// Command nexmark runs the 23 queries of the NEXMark benchmark as pipelines and as Flink jobs, on the same topic. It
// checks the rows of both, and writes a page with their events per CPU second and their memory.
//
//	go run ./bench/nexmark [flags] [QUERY...]
//
// It needs Linux, a JDK and Maven. The published page comes from
//
//	go run ./bench/nexmark -rounds 1 -page bench/nexmark/README.md
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

type config struct {
	ayder, dir, heap, page    string
	seed                      uint64
	events, perSecond, rounds int
	withFlink                 bool
	queries                   []query
}

// outcome has the costs of each round of a query.
type outcome struct {
	query
	rows                    int
	ayder, flink, blackhole []cost
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "nexmark:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string) (*config, error) {
	c := &config{}
	f := flag.NewFlagSet("nexmark", flag.ContinueOnError)
	f.StringVar(&c.ayder, "ayder", "", "the server; built from this tree if not given")
	f.StringVar(&c.dir, "dir", "", "where the data goes; the temporary directory if not given")
	f.StringVar(&c.heap, "heap", "2g", "Flink's largest heap")
	f.StringVar(&c.page, "page", "", "`file` for the page")
	f.Uint64Var(&c.seed, "seed", 1, "of the events")
	f.IntVar(&c.events, "events", 500_000, "how many events there are")
	f.IntVar(&c.perSecond, "rate", 10_000, "events in a second of event time")
	f.IntVar(&c.rounds, "rounds", 3, "measured runs of each query, after one whose rows are checked")
	f.BoolVar(&c.withFlink, "flink", true, "run Flink too")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if c.events < cycle || c.perSecond < 1 || c.rounds < 1 || (c.page != "" && !c.withFlink) {
		return nil, fmt.Errorf("events is at least %d, rate and rounds are at least 1, and the page needs Flink", cycle)
	}
	for _, name := range f.Args() {
		i := slices.IndexFunc(queries, func(q query) bool { return q.name == name })
		if i < 0 {
			return nil, fmt.Errorf("%q is none of q0 to q22", name)
		}
		c.queries = append(c.queries, queries[i])
	}
	if c.queries == nil {
		c.queries = queries
	}
	return c, nil
}

func run(args []string, out io.Writer) (err error) {
	c, err := parseFlags(args)
	if err != nil {
		return err
	}
	if c.dir, err = os.MkdirTemp(c.dir, "nexmark"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.dir)) }()
	if c.dir, err = filepath.Abs(c.dir); err != nil {
		return err
	}
	if c.ayder == "" {
		if c.ayder, err = proc.Build(c.dir); err != nil {
			return err
		}
	}
	kafka, err := testkit.FreeAddr()
	if err != nil {
		return err
	}
	b := &bench{config: c, server: &server{events: generate(c.seed, c.events, c.perSecond)}}
	o := proc.Options{Bin: c.ayder, Dir: filepath.Join(c.dir, "data"), Args: []string{"--kafka-listen=" + kafka}}
	if b.server.Server, err = proc.Start(o); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.server.Kill()) }()
	if c.withFlink {
		if b.flink, err = startFlink(c.dir, kafka, c.heap); err != nil {
			return err
		}
		defer b.flink.stop()
	}
	return b.measureAll(out)
}
