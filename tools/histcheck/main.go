// Command histcheck runs the load of package linear against a cluster of real processes, on real sockets and disks,
// while it kills, pauses and restarts them (plan.go):
//
//	histcheck -nodes 3 -duration 60s [-seed N] [-faults all] [-backend uring|evio] [-upgrade-from OLD]
//
// It is for what the simulation cannot have: signals, io_uring, and older programs. With -upgrade-from, the nodes
// begin with an older program, and are upgraded one by one between the other faults.
//
// Beside what that package demands, it fails if a node exited on its own or would not stop, and if ayder check finds
// fault with a directory. The seed is printed first: the same seed makes the same plan of faults and the same load,
// though their interleaving is up to the machine.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"ayder/tools/internal/program"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

var run = program.Program[options]{
	Name: "histcheck", Parse: parse, Do: check,
	Proves: "every history is linearizable; every acknowledged message is on every node, " +
		"at its offset, with its bytes, once",
}.Run

// options are one run's.
type options struct {
	program.Workplace
	nodes     int
	clients   int
	kvClients int
	rate      int // operations a second, of all clients
	duration  time.Duration
	seed      uint64
	faults    []faultKind
	backend   string
	build     string
	from      string // the program that nodes begin with, if they are upgraded
	args      []string
}

// serverArgs make the log roll often and keep little of it in memory.
const serverArgs = "--segment-bytes 4MiB --body-bytes 1MiB --tail-bytes 8MiB --raft-priority-hold-ms 3000"

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	f.IntVar(&o.nodes, "nodes", 3, "nodes of the cluster")
	f.IntVar(&o.clients, "clients", 12, "clients, each of which does one thing at a time")
	f.IntVar(&o.kvClients, "kv-clients", 4, "further clients, of keys and values, each as fast as the others")
	f.IntVar(&o.rate, "rate", 500, "operations a second that all clients together aim at")
	f.DurationVar(&o.duration, "duration", time.Minute, "how long faults are made")
	f.Uint64Var(&o.seed, "seed", 0, "of the plan and the load; 0: a new one")
	wanted := f.String("faults", "all", fmt.Sprint("all, none or a list of ", allFaults))
	f.StringVar(&o.backend, "backend", "", "uring or evio; without one, what the server chooses")
	o.Flags(f)
	f.StringVar(&o.from, "upgrade-from", "", "an older `program` that the nodes begin with")
	f.StringVar(&o.build, "build-flags", "", "flags for building the server")
	words := f.String("args", serverArgs, "further flags of the servers")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.args = strings.Fields(*words)
	if o.seed == 0 {
		o.seed = rand.Uint64()
	}
	if o.faults, err = parseFaults(*wanted); err != nil {
		return o, err
	}
	return o, o.check(f.Args())
}

func (o *options) check(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %q", rest[0])
	case o.nodes < 3 || o.nodes > nodesMax:
		return fmt.Errorf("nodes are from 3 to %d", nodesMax)
	case o.kvClients < 0:
		return errors.New("there are no fewer clients than none")
	case o.clients < 1 || o.rate < o.clients || o.rate > rateMax:
		return fmt.Errorf("there is at least one client, and rate is from one a second for each to %d", rateMax)
	case o.duration <= 0:
		return errors.New("duration is more than nothing")
	}
	return nil
}

func check(o options, out io.Writer) error {
	if o.build != "" {
		if err := os.Setenv("AYDER_BUILD_FLAGS", o.build); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "histcheck: seed %d, %d nodes, %d clients, %d operations a second, %v\n",
		o.seed, o.nodes, o.clients, o.rate, o.duration)
	return o.Use(out, func() error { return trial(&o, out) })
}
