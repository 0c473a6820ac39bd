// Command histcheck runs a cluster of real nodes under load while injecting faults, and records every client's requests
// and responses. It then searches this history (with porcupine) to prove that the cluster behaved like a single log
// that loses nothing:
//
//	histcheck -nodes 3 -duration 60s [-seed N] [-faults all] [-backend uring|evio] [-upgrade-from OLD]
//
// Every node is a process in a network namespace of its own (root, Linux; -netns=false disables namespaces and network
// faults). The faults are SIGKILL, SIGSTOP, SIGTERM, slow, damaged and lost disks, absences that outlast retention, and
// partitions in both directions and in one; plan.go lists them. Clients append messages, with idempotency keys, with
// expected_offset (compare and set) and without, read the leader and the followers, and commit a group's offsets,
// through all nodes, following redirects by themselves. Others put, compare and set, delete and read keys, some of
// which expire, and watchers follow the keys' changes from node to node. Tellers move amounts between keys with atomic
// requests (test/testkit/bank).
//
// Two of three clients take their idempotency keys from a session, as the libraries do. With -upgrade-from, the nodes
// begin with an older program, and are upgraded one by one between the other faults.
//
// After every other fault of a process or a disk, a minority is taken away, and the rest must accept writes.
//
// It fails if a history is not linearizable, and then leaves a picture of it; if an acknowledged message is not on
// every node, at its offset, with its bytes; if one occurs twice; if a follower ever showed what is not in the log; if
// an atomic request took effect in part, twice or out of order; if
// a majority accepts no write; if damage is not mended; if a node exited on its own or would not stop; if ayder check
// finds fault with a directory. The seed is printed first: the same seed makes the same plan of faults and the same
// load, though their interleaving is up to the machine.
//
// Some runs must fail, to show that the tool works. Release 0.2.0 stops for good under "outrun,lose" and under
// "rot,lose". Another run uses a server built with -tags ackearly, which acknowledges before the commit. A third
// uses -tags leaseblind, with one node's lease set longer than the others honour it, which serves stale reads but loses
// nothing:
//
//	histcheck -faults split -build-flags "-tags ackearly"
//	histcheck -faults split -build-flags "-tags leaseblind" \
//		-first-args "--raft-heartbeat-ms 4000 --raft-election-ms 4000 --raft-lease-ms 4000"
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
		"at its offset, with its bytes, once; every majority that was tried accepted writes",
}.Run

// options are one run's.
type options struct {
	program.Workplace
	nodes     int
	clients   int
	kvClients int
	watchers  int
	rate      int // operations a second, of all clients
	duration  time.Duration
	patience  time.Duration
	seed      uint64
	faults    map[faultKind]bool
	netns     bool
	backend   string
	build     string
	from      string // the program that nodes begin with, if they are upgraded
	args      []string
	// firstArgs are for the first node alone.
	firstArgs []string
}

// serverArgs make the log roll often and keep little of it in memory.
const serverArgs = "--segment-bytes 4MiB --body-bytes 1MiB --tail-bytes 8MiB --raft-priority-hold-ms 3000"

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	f.IntVar(&o.nodes, "nodes", 3, "nodes of the cluster")
	f.IntVar(&o.clients, "clients", 12, "clients, each of which does one thing at a time")
	f.IntVar(&o.kvClients, "kv-clients", 4, "further clients, of keys and values, each as fast as the others")
	f.IntVar(&o.watchers, "watchers", 3, "watchers of the keys' changes")
	f.IntVar(&o.rate, "rate", 500, "operations a second that all clients together aim at")
	f.DurationVar(&o.duration, "duration", time.Minute, "how long faults are made")
	f.Uint64Var(&o.seed, "seed", 0, "of the plan and the load; 0: a new one")
	wanted := f.String("faults", "all", "all, none or a list of "+names(allFaults))
	f.DurationVar(&o.patience, "patience", recoveryWait, "how long a majority may neither accept a write nor progress")
	f.BoolVar(&o.netns, "netns", true, "nodes in network namespaces; false: on loopback, without network faults")
	f.StringVar(&o.backend, "backend", "", "uring or evio; without one, what the server chooses")
	o.Flags(f)
	f.StringVar(&o.from, "upgrade-from", "", "an older `program` that the nodes begin with")
	f.StringVar(&o.build, "build-flags", "", "flags for building the server")
	words := f.String("args", serverArgs, "further flags of the servers")
	first := f.String("first-args", "", "further flags of the first of them")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.args, o.firstArgs = strings.Fields(*words), strings.Fields(*first)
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
	case o.kvClients < 0 || o.watchers < 0:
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
	return o.Use(out, func() error {
		r, err := newTrial(o, out)
		if err != nil {
			return err
		}
		return errors.Join(r.run(), r.close())
	})
}
