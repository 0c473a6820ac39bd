// Command queuetest runs a queue group on a cluster while workers and nodes are killed, and checks every delivery.
//
//	queuetest [-bin PROGRAM] [-jobs 1000000] [-nodes 3] [-ordered] [-- flags of the server]
//
// No two workers may hold a job at once, a settled job must not come again, every rejected job must have exactly one
// dead letter, and an ordered group must keep the order of each key. storm.go makes the load and the faults, and
// ledger.go judges. The exit status is 1 if anything is wrong.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"ayder/internal/testkit/proc"
)

type options struct {
	bin, dir    string
	flags       []string // of the server
	jobs, nodes int
	ordered     bool
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "queuetest:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	var o options
	f := flag.NewFlagSet("queuetest", flag.ContinueOnError)
	f.StringVar(&o.bin, "bin", "", "the server; without one it is built")
	f.StringVar(&o.dir, "dir", "", "where the working directory is made")
	f.IntVar(&o.jobs, "jobs", 1_000_000, "how many jobs there are")
	f.IntVar(&o.nodes, "nodes", 3, "of the cluster; 1 is a single server")
	f.BoolVar(&o.ordered, "ordered", false, "the group keeps the order of each key")
	if err := f.Parse(args); err != nil {
		return err
	}
	if o.flags = f.Args(); min(o.jobs, o.nodes) < 1 {
		return errors.New("jobs and nodes are at least 1")
	}
	if o.dir, err = os.MkdirTemp(o.dir, "queuetest-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	if o.bin == "" {
		if o.bin, err = proc.Build(o.dir); err != nil {
			return err
		}
	}
	return check(o, out)
}
