// Command crashtest repeatedly kills a server under load, and checks that no acknowledged write is lost.
//
//	crashtest -rounds 20 -conns 16 -mode kill9|idempotent|fs [-fs ext4|ext4-nojournal|xfs]
//	          [-write-through] [-waves | -rolls N] [-raft] [-backend uring|evio] [-seed N]
//
// In every round, connections produce unique messages, single ones and NDJSON batches, into several
// partitions, until at a random moment the server crashes:
//
//	kill9       SIGKILL to the server
//	idempotent  the same, but every request has an idempotency key, and what was not answered is
//	            sent again with the same key after the restart, until it is
//	fs          the file system is shut down under the server (root, on a loop device), then
//	            mounted again: what a power loss leaves behind
//
// With -waves, large and small messages take turns, so the crash finds commits in blocks that are merely allocated, and
// zeros being written ahead of them. With -rolls and few connections, it finds commits in segments that were filled
// with zeros while they were spares.
//
// After the restart the whole log is read through the consume call and compared with what was sent and what was
// answered (audit.go). The exit status is 1 if an acknowledged message is missing, moved or altered, or if there is a
// gap, a duplicate or a partial batch. The seed is printed first; the same seed sends the same requests, though where
// the server crashes among them is up to the machine.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"ayder/tools/internal/program"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

var run = program.Program[options]{
	Name: "crashtest", Parse: parse, Do: runTrial,
	Proves: "every acknowledged message was at its offset with its bytes; no gap, no duplicate, no torn batch",
}.Run

// options are one run's.
type options struct {
	program.Workplace
	rounds       int
	conns        int
	seed         uint64
	mode         string
	fs           string
	writeThrough bool
	waves        bool
	rolls        int
	raft         bool
	backend      string
	args         []string
	loadMax      time.Duration // longest time between the first produce and the crash
}

const (
	modeKill       = "kill9"
	modeIdempotent = "idempotent"
	modeFS         = "fs"
)

const (
	fsJournalled   = "ext4"
	fsUnjournalled = "ext4-nojournal"
	fsXFS          = "xfs"
)

var fileSystems = []string{fsJournalled, fsUnjournalled, fsXFS}

// serverArgs make the log roll often and keep little of it in memory, so that recovery and reading
// see many segments.
const serverArgs = "--segment-bytes 8MiB --body-bytes 1MiB --tail-bytes 8MiB --compress-after 1s"

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	f.IntVar(&o.rounds, "rounds", 20, "how often the server crashes")
	f.IntVar(&o.conns, "conns", 16, "connections that produce at the same time")
	f.Uint64Var(&o.seed, "seed", 0, "of everything that is random; 0: a new one")
	f.StringVar(&o.mode, "mode", modeKill, "kill9, idempotent or fs")
	f.StringVar(&o.fs, "fs", fsJournalled, "the file system of mode fs: "+strings.Join(fileSystems, ", "))
	f.BoolVar(&o.writeThrough, "write-through", false, "the disk of mode fs has no volatile cache")
	f.BoolVar(&o.waves, "waves", false, "large and small messages take turns")
	f.IntVar(&o.rolls, "rolls", 0, "each crash waits until the log has begun so many new segments")
	f.BoolVar(&o.raft, "raft", false, "the server is a cluster of one node")
	f.StringVar(&o.backend, "backend", "", "uring or evio; without one, what the server chooses")
	o.Flags(f)
	f.DurationVar(&o.loadMax, "load", 1500*time.Millisecond, "longest time that a round produces, without -waves")
	words := f.String("args", serverArgs, "further flags of the server")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.args = strings.Fields(*words)
	if o.seed == 0 {
		o.seed = rand.Uint64()
	}
	return o, o.check(f.Args())
}

func (o *options) check(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %q", rest[0])
	case o.mode != modeKill && o.mode != modeIdempotent && o.mode != modeFS:
		return fmt.Errorf("unknown mode %q: want kill9, idempotent or fs", o.mode)
	case !slices.Contains(fileSystems, o.fs):
		return fmt.Errorf("unknown file system %q: want one of %s", o.fs, strings.Join(fileSystems, ", "))
	case o.rounds < 1 || o.conns < 1 || o.conns > nameFieldMax || o.rounds > nameFieldMax:
		return fmt.Errorf("rounds and conns are from 1 to %d", nameFieldMax)
	case o.loadMax < loadMin:
		return fmt.Errorf("load is at least %v", loadMin)
	}
	return nil
}

func runTrial(o options, out io.Writer) error {
	fmt.Fprintf(out, "crashtest: mode %s, %d rounds, %d connections, seed %d\n", o.mode, o.rounds, o.conns, o.seed)
	return o.Use(out, func() error {
		b, err := newCrash(&o, o.Dir)
		if err != nil {
			return err
		}
		t := newTrial(o, b, out)
		return errors.Join(t.run(), t.kill(), b.close())
	})
}
