// Command soak exercises all of a server's features at once, and checks every response.
//
//	soak -duration 60s [-seed N] [-loops 4] [-shards 3] [-backend uring|evio]
//	     [-clients N] [-only filter,events] [-bin PATH]
//	     [-- flags of the server]
//
// Every client owns something that nobody else writes to (topics, keys, groups), so each response can be checked as it
// arrives. All clients share loops, buffers, commits and workers, and some delete and recreate what others are using.
// Messages describe themselves (payload.go), so any mix-up shows wherever it is read. Clients constantly hang up in the
// middle of requests and responses. A quarter of them go through a node of another cluster.
//
// At the end everything is read back, and the server must become idle. It is then killed and read again, restarted and
// read again, restored from its continuous backup and read again, and its data directory is checked. The exit status is
// 1 for a wrong or missing response, a kind of work that was never done, a server that exits, or an error, panic or
// race in its log. The seed is printed first; it determines what clients do, but not how their requests
// interleave.
//
//	main.go     flags          client.go   a connection, and how it is used
//	trial.go    one run        payload.go  what a message says of itself
//	idle.go     what an idle server may still hold
//	gateway.go  the other cluster
//
// Every other file is a kind of client; kinds.go lists them.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ayder/tools/internal/program"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

var run = program.Program[options]{
	Name: "soak", Parse: parse, Do: soak,
	Proves: "every answer was right, and everything was there in the end",
}.Run

// options are one run's.
type options struct {
	program.Workplace
	duration time.Duration
	seed     uint64
	loops    int
	shards   int
	backend  string
	clients  int
	kinds    []kind
	flags    []string // of the server
}

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	f.DurationVar(&o.duration, "duration", time.Minute, "how long the clients are at work")
	f.Uint64Var(&o.seed, "seed", 0, "of everything that is random; 0: a new one")
	f.IntVar(&o.loops, "loops", 4, "event loops of the server")
	f.IntVar(&o.shards, "shards", 3, "how many of them own a shard, at most; 0: the server chooses")
	f.StringVar(&o.backend, "backend", "", "uring or evio; without one, what the server chooses")
	f.IntVar(&o.clients, "clients", 4*len(kinds), "clients at the same time")
	o.Flags(f)
	only := f.String("only", "", "kinds of clients, joined by commas; without one all: "+kindNames())
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.seed == 0 {
		o.seed = rand.Uint64()
	}
	if o.kinds, err = chooseKinds(*only); err != nil {
		return o, err
	}
	switch o.flags = f.Args(); {
	case len(o.flags) > 0 && !strings.HasPrefix(o.flags[0], "-"):
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case o.clients < 1 || o.loops < 1 || o.duration <= 0:
		return o, errors.New("clients, loops and duration are above 0")
	}
	return o, nil
}

func soak(o options, out io.Writer) error {
	fmt.Fprintf(out, "soak: seed %d, %v, %d clients (%s), %d loops, -shards %d, back end %s\n",
		o.seed, o.duration, o.clients, names(o.kinds), o.loops, o.shards, strings.TrimSpace(o.backend+" "))
	return o.Use(out, func() error {
		t := &trial{options: o, out: out, dir: filepath.Join(o.Dir, "data"), overtime: busyWait}
		return cmp.Or(t.run(), t.kill())
	})
}
