// Command soak exercises all of a server's features at once, and checks every response.
//
//	soak -duration 60s [-seed N] [-loops 4] [-backend uring|evio] [-clients N] [-only filter,events] [-bin PATH]
//	     [-- flags of the server]
//
// Every client owns something that nobody else writes to (topics, keys, groups), so each response can be checked as it
// arrives. All clients share loops, buffers, commits and workers, and some delete and recreate what others are using.
// Messages describe themselves (payload.go), so any mix-up shows wherever it is read. Clients constantly hang up in the
// middle of requests and responses.
//
// At the end everything is read back, and the server must become idle. It is then killed and read again, restarted and
// read again, and its data directory is checked. The exit status is 1 for a wrong or missing response, a kind of work
// that was never done, a server that exits, or an error, panic or race in its log. The seed is printed first; it
// determines what clients do, but not how their requests interleave.
//
//	main.go     flags          client.go   a connection, and how it is used
//	trial.go    one run        payload.go  what a message says of itself
//	rest.go     a server at rest
//
// Every other file is a kind of client; kinds.go lists them.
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

	"ayder/internal/testkit/proc"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run is the program: 0 all was right, 1 something was not (or could not be tested), 2 wrong usage.
func run(args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "soak:", err)
		return 2
	}
	if err := soak(o, stdout); err != nil {
		fmt.Fprintln(stdout, "FAILED:", err)
		return 1
	}
	fmt.Fprintln(stdout, "PASSED: every answer was right, and everything was there in the end")
	return 0
}

// options are one run's.
type options struct {
	duration time.Duration
	seed     uint64
	loops    int
	backend  string
	clients  int
	kinds    []kind
	bin      string
	flags    []string // of the server
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("soak", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.DurationVar(&o.duration, "duration", time.Minute, "how long the clients are at work")
	f.Uint64Var(&o.seed, "seed", 0, "of everything that is random; 0: a new one")
	f.IntVar(&o.loops, "loops", 4, "event loops of the server")
	f.StringVar(&o.backend, "backend", "", "uring or evio; without one, what the server chooses")
	f.IntVar(&o.clients, "clients", 4*len(kinds), "clients at the same time")
	f.StringVar(&o.bin, "bin", "", "the server's program; without one it is built")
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

// soak prepares program and directory, runs the trial and cleans up. What a failed run wrote is kept: it is the
// evidence.
func soak(o options, out io.Writer) (err error) {
	fmt.Fprintf(out, "soak: seed %d, %v, %d clients (%s), %d loops, back end %s\n",
		o.seed, o.duration, o.clients, names(o.kinds), o.loops, strings.TrimSpace(o.backend+" "))
	work, err := os.MkdirTemp("", "soak-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = os.RemoveAll(work)
		} else {
			fmt.Fprintln(out, "the data is left in", work)
		}
	}()
	if o.bin == "" {
		if o.bin, err = proc.Build(work); err != nil {
			return err
		}
	}
	t := &trial{options: o, out: out, dir: work + "/data", overtime: busyWait}
	err = t.run()
	if killed := t.kill(); err == nil {
		err = killed
	}
	return err
}
