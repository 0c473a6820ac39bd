// Command tier measures what tiering costs the server and its producers.
//
//	go run ./bench/tier [flags]
//
// Two servers take turns at the same load: JSON events at a fixed rate, in synced batches. One of them tiers
// the topic, with the default settings. Its backlog carries over from one turn to the next, so the turns together are
// one long run. A turn ends when its server rests. After the last one, the rest of the backlog is uploaded, so that CPU
// time and files are those of all messages.
//
// With -store minio or seaweedfs, that server runs on this machine and competes for its cores and its disk.
//
// With -reads it measures the reading of evicted messages instead, from a store in this process that delays each
// request. After a first page and one replay, a single server has the load in three kinds of turns: beside four replays
// from its disk, beside four from the store, and with the store frozen. Together, the four histories must be larger
// than the server's cache; the row of what comes from the store shows whether they are.
//
// With -partitions it replays one evicted topic of so many partitions in three ways, each on a server that has just
// started: as an export, as a group, and as a SQL query. With -line, all downloads share a line of that rate. The
// values are random text, which compresses to three quarters.
//
// With -queries as well, the values are web events with keys and a header. It then measures what SQL statements
// download that need only a part of them.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit/proc"
)

// variant is a way to run the server. The first is what the others are compared with.
type variant struct {
	name   string
	tiered bool
}

var variants = []variant{{"no uploads", false}, {"uploads", true}}

type config struct {
	ayder, dir, store, profiles string
	storeDir                    string
	flags                       []string // of ayder
	rounds, batch, memoryMiB    int
	rateMB                      float64
	turn                        time.Duration

	reads               bool
	latency             time.Duration
	historyMB, replayMB float64

	partitions, files int
	lineMbit          float64
	queries           bool

	out   io.Writer
	facts result.Facts
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "tier:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	c := &config{out: out, facts: result.Facts{}}
	f := flag.NewFlagSet("tier", flag.ContinueOnError)
	f.StringVar(&c.ayder, "ayder", "", "the server; built from this tree if not given")
	f.StringVar(&c.dir, "dir", "", "where the data goes; the temporary directory if not given")
	f.StringVar(&c.store, "store", "directory", "directory, minio or seaweedfs; .ci/run s3 installs those two")
	f.StringVar(&c.storeDir, "store-dir", "", "where the store has its files, such as another disk; -dir if not given")
	f.StringVar(&c.profiles, "profiles", "", "a `directory` for the servers' profiles; taking them delays writes")
	f.IntVar(&c.rounds, "rounds", 4, "in which each server has a turn")
	f.DurationVar(&c.turn, "turn", 20*time.Second, "how long the load of a turn lasts")
	f.Float64Var(&c.rateMB, "rate", 12, "MB of values per second")
	f.IntVar(&c.batch, "batch", 20, "events in a request")
	f.IntVar(&c.memoryMiB, "memory", 0, "MiB that a control group allows each server; it takes root")
	f.BoolVar(&c.reads, "reads", false, "measure reads of evicted messages, and not uploads")
	f.DurationVar(&c.latency, "latency", 50*time.Millisecond, "with -reads or -partitions, of each request")
	f.Float64Var(&c.historyMB, "history", 160, "with -reads or -partitions, MB of values in a replayed topic")
	f.Float64Var(&c.replayMB, "replay-rate", 0, "with -reads, MB per second of each replay in a turn; 0: no limit")
	f.IntVar(&c.partitions, "partitions", 0, "measure what replays of a topic of so many partitions download")
	f.Float64Var(&c.lineMbit, "line", 0, "with -partitions, Mbit/s from the store; 0: no limit")
	f.IntVar(&c.files, "files", 1, "with -partitions, in how many uploads of all partitions the history is evicted")
	f.BoolVar(&c.queries, "queries", false, "with -partitions, measure SQL statements, and not replays")
	flags := f.String("args", "", "flags for the servers")
	file := f.String("json", "", "`file` for the figures")
	if err := f.Parse(args); err != nil {
		return err
	}
	c.flags = strings.Fields(*flags)
	if f.NArg() > 0 || c.rounds < 1 || c.turn <= 0 || c.rateMB <= 0 || c.batch < 1 || c.batch > batchMax {
		return fmt.Errorf("it takes only flags; rounds, turn and rate are positive, and batch is 1 to %d", batchMax)
	}
	if c.queries && c.partitions < 1 {
		return errors.New("-queries needs -partitions")
	}
	readsBack := c.reads || c.partitions > 0
	if readsBack && (c.store != "directory" || c.profiles != "" || c.historyMB <= 0 || c.files < 1) {
		return errors.New("-reads and -partitions have their own store, take no profiles, and need a history and files")
	}
	if c.dir, err = os.MkdirTemp(c.dir, "tier"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.dir)) }()
	if c.ayder == "" {
		if c.ayder, err = proc.Build(c.dir); err != nil {
			return err
		}
	}
	compare := c.compare
	if c.reads {
		compare = c.compareReads
	} else if c.partitions > 0 {
		compare = c.compareDownloads
	}
	if err := compare(); err != nil {
		return err
	}
	return c.facts.Save(*file)
}

func (c *config) compare() (err error) {
	st, err := c.openStore()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.close()) }()
	var servers []*server
	for _, v := range variants {
		s := &server{variant: v}
		defer func() { err = errors.Join(err, s.close()) }()
		if err := c.start(s, st); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
		servers = append(servers, s)
	}
	l := newLoad(c.batch, c.rateMB)
	for round := range c.rounds {
		for i := range servers {
			s := servers[(i+round)%len(servers)] // none is always first
			if err := c.measureTurn(s, l); err != nil {
				return s.failure(err)
			}
		}
	}
	var names []string
	for _, s := range servers {
		if err := c.finish(s); err != nil {
			return s.failure(err)
		}
		names = append(names, s.name)
	}
	c.print(c.store, names, shown)
	return nil
}
