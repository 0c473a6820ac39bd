// Command links measures how an edge's backlog reaches a centre: by a link, and by a NATS leaf node whose stream the
// centre sources. Both go through a proxy that counts bytes and can add a delay.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"ayder/bench/result"
)

type config struct {
	ayder, nats, bench      string
	dir                     string
	readings, edges, rounds int
	duration, idle          time.Duration
	facts                   result.Facts
}

// The figures of each system.
const (
	written = "written, k/s"
	drained = "drained, k/s"
	far     = "MB/s at 100 ms"
	wire    = "wire ÷ payload"
	alone   = "p99 alone, ms"
	beside  = "p99 while draining, ms"
	farBy   = "p99 while draining at 100 ms, ms"

	idleCost = "idle, % of a core"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "links:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	c := &config{facts: result.Facts{}}
	f := flag.NewFlagSet("links", flag.ContinueOnError)
	f.StringVar(&c.ayder, "ayder", "bin/ayder", "the server")
	f.StringVar(&c.nats, "nats", "", "nats-server; left out if not given")
	f.StringVar(&c.bench, "bench", "", "ayder-bench; without it, no producer is timed")
	f.IntVar(&c.readings, "readings", 3_000_000, "in the backlog; NATS gets a fifth")
	f.IntVar(&c.edges, "edges", 1000, "idle edges")
	f.IntVar(&c.rounds, "rounds", 3, "rounds")
	f.DurationVar(&c.duration, "d", 1500*time.Millisecond, "of a measurement that does not wait for the whole backlog")
	f.DurationVar(&c.idle, "idle", 30*time.Second, "how long idle edges are watched")
	file := f.String("json", "", "`file` for the figures")
	if err := f.Parse(args); err != nil {
		return err
	}
	if c.dir, err = os.MkdirTemp("", "links"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.facts.Save(*file), os.RemoveAll(c.dir)) }()
	systems := []system{{"Ayder", c.readings, true, startAyder}}
	if c.nats != "" {
		systems = append(systems, system{"NATS", c.readings / 5, false, startSyncedNATS},
			system{"NATS, unsynced", c.readings / 5, true, startNATS})
	}
	for range c.rounds {
		for _, s := range systems {
			if err := c.withSites(s.round); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	err = c.withSites(idleEdges)
	c.report(out, systems)
	return err
}

func (c *config) report(out io.Writer, systems []system) {
	median := func(name string) float64 { return result.Median(c.facts[name]) }
	fmt.Fprintf(out, "%-34s", "medians")
	for _, s := range systems {
		fmt.Fprintf(out, "%16s", s.name)
	}
	for _, figure := range []string{drained, far, wire, alone, beside, farBy} {
		fmt.Fprintf(out, "\n%-34s", figure)
		for _, s := range systems {
			if name := s.name + " " + figure; c.facts[name] != nil {
				fmt.Fprintf(out, "%16.2f", median(name))
			} else {
				fmt.Fprintf(out, "%16s", "–")
			}
		}
	}
	fmt.Fprintf(out, "\n\nAyder drains %d readings of one partition, and unsynced NATS a fifth as many.\n", c.readings)
	fmt.Fprintf(out, "The other rates are over %g s. NATS compresses with s2_fast.\n", c.duration.Seconds())
	fmt.Fprintf(out, "The p99 is that of %d writes a second to another topic of the edge.\n", producerRate)
	fmt.Fprintf(out, "Drained ÷ NDJSON batches of %d on %d connections (%.0f k/s): %.2f.\n",
		batchLines, batchWriters, median(written), median("Ayder "+drained)/median(written))
	fmt.Fprintf(out, "%d idle edges cost the centre %.2f %% of a core.\n", c.edges, median(idleCost))
}
