// Command queuetest runs a queue group on a cluster while workers and nodes are killed, and checks every delivery.
//
//	queuetest [-bin PROGRAM] [-jobs 1000000] [-nodes 3] [-ordered] [-seed N] [-- flags of the server]
//
// No two workers may hold a job at once, an acknowledged job must not come again, every rejected job must have exactly
// one dead letter, and an ordered group must keep the order of each key. storm.go makes the load and the faults, and
// ledger.go judges. The exit status is 1 if anything is wrong.
package main

import (
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"os"

	"ayder/tools/internal/program"
)

type options struct {
	program.Workplace
	flags       []string // of the server
	jobs, nodes int
	ordered     bool
	seed        uint64
}

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

var run = program.Program[options]{
	Name: "queuetest", Parse: parse, Proves: "no job was lost or held twice at once",
	Do: func(o options, out io.Writer) error { return o.Use(out, func() error { return check(o, out) }) },
}.Run

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	o.Flags(f)
	f.IntVar(&o.jobs, "jobs", 1_000_000, "how many jobs there are")
	f.IntVar(&o.nodes, "nodes", 3, "of the cluster; 1 is a single server")
	f.BoolVar(&o.ordered, "ordered", false, "the group keeps the order of each key")
	f.Uint64Var(&o.seed, "seed", 0, "of everything that is random; 0: a new one")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.flags = f.Args()
	if o.seed == 0 {
		o.seed = rand.Uint64()
	}
	if min(o.jobs, o.nodes) < 1 {
		return o, errors.New("jobs and nodes are at least 1")
	}
	return o, nil
}
