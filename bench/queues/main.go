// Command queues measures queue groups on real servers.
//
//	queues rate      take and acknowledge beside synced produce, NATS and Redis
//	queues dispatch  the processor time for a job by priority and fairly, beside the default
//	queues push      pushes a second beside a pulling worker, and the time from produce to arrival
//	queues hanging   that time for thousands of receivers, while a fifth of them hang
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit/proc"
)

type config struct {
	ayder, nats, redis string
	dir                string
	flags              []string // of ayder
	jobs               int
	rounds             int
	duration           time.Duration
	connections        int
	endpoints          int
	out                io.Writer
	facts              result.Facts
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "queues:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	parts := map[string]struct {
		run          func(*config) error
		jobs, rounds int
	}{
		"rate": {rate, 100_000, 5}, "dispatch": {dispatch, 100_000, 5}, "push": {push, 50_000, 5},
		"hanging": {hanging, 6000, 1},
	}
	if len(args) == 0 || parts[args[0]].run == nil {
		return errors.New("usage: queues rate|dispatch|push|hanging [flags] [-- flags of ayder]")
	}
	c, part := &config{out: out, facts: result.Facts{}}, parts[args[0]]
	f := flag.NewFlagSet("queues "+args[0], flag.ContinueOnError)
	f.StringVar(&c.ayder, "ayder", "", "the server; built from this tree if not given")
	f.StringVar(&c.nats, "nats", "", "rate: nats-server; left out if not given")
	f.StringVar(&c.redis, "redis", "", "rate: redis-server; left out if not given")
	f.StringVar(&c.dir, "dir", "", "where the data goes; the temporary directory if not given")
	f.IntVar(&c.jobs, "jobs", part.jobs, "of a round; hanging: of a phase")
	f.IntVar(&c.rounds, "rounds", part.rounds, "rounds")
	f.DurationVar(&c.duration, "d", time.Minute,
		"rate: a round ends after this long, even if jobs are left; hanging: the length of a phase")
	f.IntVar(&c.connections, "connections", 64, "connections")
	f.IntVar(&c.endpoints, "endpoints", 3000, "hanging: push endpoints")
	file := f.String("json", "", "`file` for the figures")
	if err := f.Parse(args[1:]); err != nil {
		return err
	}
	c.flags = f.Args()
	if min(c.jobs, c.rounds, c.connections) < 1 {
		return errors.New("jobs, rounds and connections are at least 1")
	}
	if c.dir, err = os.MkdirTemp(c.dir, "queues"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.dir)) }()
	if c.ayder == "" {
		if c.ayder, err = proc.Build(c.dir); err != nil {
			return err
		}
	}
	return errors.Join(part.run(c), c.facts.Save(*file))
}

// quantile sorts values.
func quantile[T cmp.Ordered](values []T, q float64) T {
	slices.Sort(values)
	return values[int(q*float64(len(values)-1)+0.5)]
}
