// Command damagetest damages logs at random and tests the guarantee of check, repair, backup and restore: whatever was
// readable before is still there afterwards, and whatever is lost was reported.
//
//	damagetest [-bin PROGRAM] [-duration 1m] [-seed N] [-keep-going]
//
// A round is the life of one log on a real server: writes, deletes, rewriting, crashes, backups and
// roll-backs (history.go); then flipped bits, lost and truncated files, unreadable blocks and old
// copies (damage.go); then the tools (rescue.go); then the same again with what they left. The
// oracle knows what was acknowledged (ledger.go) and what the damage has spared (survey.go).
//
// Round n has the seed N+n, so `-seed S -duration 0` repeats the round of a finding. When the server makes checkpoints
// and rewrites segments is up to the machine. The exit status is 1 if there is any finding.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/internal/testkit/proc"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run is the program: 0 nothing was found, 1 something was (or could not be tested), 2 wrong usage.
func run(args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "damagetest:", err)
		return 2
	}
	t := &trial{options: o, out: stdout, done: map[string]int{}, found: map[string]int{}}
	if err := t.run(); err != nil {
		fmt.Fprintln(stdout, "FAILED:", err)
		return 1
	}
	fmt.Fprintln(stdout, "PASSED: what was readable was kept, and what was lost was named")
	return 0
}

// options are one run's.
type options struct {
	bin       string
	dir       string
	args      []string
	duration  time.Duration
	seed      uint64
	rounds    int
	drills    int
	keepGoing bool
	verbose   bool
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("damagetest", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.bin, "bin", "", "the program to test; without one it is built")
	f.StringVar(&o.dir, "dir", "", "where the working directory is made; /dev/shm is fastest")
	f.DurationVar(&o.duration, "duration", time.Minute, "no round begins after this time; 0: one round")
	f.Uint64Var(&o.seed, "seed", 0, "of the first round; 0: a new one")
	f.IntVar(&o.rounds, "rounds", 0, "stop after this many, even if there is time left; 0: no limit")
	f.IntVar(&o.drills, "drills", 2, "copies that are damaged and repaired before each accident")
	f.BoolVar(&o.keepGoing, "keep-going", false, "go on after a finding, and count the findings by kind")
	f.BoolVar(&o.verbose, "v", false, "print every step, and what the tools say")
	words := f.String("args", "", "further flags of the server")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	o.args = strings.Fields(serverArgs + " " + *words)
	if o.seed == 0 {
		o.seed = uint64(rand.Uint32())
	}
	return o, nil
}

// trial is all rounds.
type trial struct {
	options
	out   io.Writer
	noEIO error          // why blocks cannot be made unreadable here
	done  map[string]int // steps by kind
	found map[string]int // findings by kind
}

// run plays rounds until the time is up. The files of a round that ends the run are kept as evidence.
func (t *trial) run() error {
	work, err := os.MkdirTemp(t.dir, "damagetest-")
	if err != nil {
		return err
	}
	if t.bin == "" {
		if t.bin, err = proc.Build(work); err != nil {
			return err
		}
	}
	fmt.Fprintf(t.out, "damagetest: %v, seed %d\n", t.duration, t.seed)
	if t.noEIO = tryBadBlocks(work); t.noEIO != nil {
		fmt.Fprintln(t.out, "bad blocks give wrong bytes instead of EIO:", t.noEIO)
	}
	end := time.Now().Add(t.duration)
	for seed := t.seed; seed == t.seed || time.Now().Before(end) && seed != t.seed+uint64(t.rounds); seed++ {
		r := newRound(t, seed, filepath.Join(work, "round"))
		if err := r.play(); err != nil && (!t.keepGoing || !errors.Is(err, errFound)) {
			fmt.Fprint(t.out, r.story.String())
			return fmt.Errorf("seed %d: %w; the files are in %s", seed, err, r.work)
		}
		if err := os.RemoveAll(r.work); err != nil {
			return err
		}
	}
	t.table("done", t.done)
	if len(t.found) > 0 {
		t.table("found", t.found)
		err = fmt.Errorf("findings of %d kinds", len(t.found))
	}
	return errors.Join(err, os.RemoveAll(work))
}

func (t *trial) table(title string, counts map[string]int) {
	fmt.Fprintln(t.out, title+":")
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(t.out, "%7d  %s\n", counts[kind], kind)
	}
}
