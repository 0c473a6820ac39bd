// Command damagetest damages logs at random and tests the guarantee of check, repair, backup and restore: whatever was
// readable before is still there afterwards, and whatever is lost was reported.
//
//	damagetest [-bin PROGRAM] [-duration 1m] [-seed N] [-cold] [-keep-going]
//
// A round is the life of one log on a real server: writes, deletes, rewriting, crashes, backups and
// roll-backs (history.go); then flipped bits, lost and truncated files, unreadable blocks and old
// copies (damage.go); then the tools (repair.go); then the same again with what they left. The
// oracle knows what was acknowledged (ledger.go) and what the damage has spared (survey.go).
//
// Round n has the seed N+n, so `-seed S -duration 0` repeats the round of a finding. When the server makes checkpoints
// and rewrites segments is up to the machine. The exit status is 1 if there is any finding. It is fastest with
// TMPDIR=/dev/shm.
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

	"ayder/tools/internal/program"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

var run = program.Program[options]{
	Name: "damagetest", Parse: parse, Do: runTrial,
	Proves: "what was readable was kept, and what was lost was named",
}.Run

// options are one run's.
type options struct {
	program.Workplace
	args      []string
	duration  time.Duration
	seed      uint64
	rounds    int
	drills    int
	keepGoing bool
	cold      bool
	verbose   bool
}

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	o.Flags(f)
	f.DurationVar(&o.duration, "duration", time.Minute, "no round begins after this time; 0: one round")
	f.Uint64Var(&o.seed, "seed", 0, "of the first round; 0: a new one")
	f.IntVar(&o.rounds, "rounds", 0, "stop after this many, even if there is time left; 0: no limit")
	f.IntVar(&o.drills, "drills", 2, "copies that are damaged and repaired before each accident")
	f.BoolVar(&o.keepGoing, "keep-going", false, "go on after a finding, and count the findings by kind")
	f.BoolVar(&o.cold, "cold", false, "have old segments compressed before each accident")
	f.BoolVar(&o.verbose, "v", false, "print every step, and what the tools say")
	words := f.String("args", "", "further flags of the server")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	o.args = strings.Fields(serverArgs + " " + *words)
	if o.cold {
		o.args = append(o.args, "--compress-after=1ms")
	}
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

func runTrial(o options, out io.Writer) error {
	t := &trial{options: o, out: out, done: map[string]int{}, found: map[string]int{}}
	return t.Use(out, t.run)
}

// run plays rounds until the time is up. The files of a round that ends the run are kept as evidence.
func (t *trial) run() error {
	fmt.Fprintf(t.out, "damagetest: %v, seed %d\n", t.duration, t.seed)
	if t.noEIO = tryBadBlocks(t.Dir); t.noEIO != nil {
		fmt.Fprintln(t.out, "bad blocks give wrong bytes instead of EIO:", t.noEIO)
	}
	end := time.Now().Add(t.duration)
	for seed := t.seed; seed == t.seed || (time.Now().Before(end) && seed != t.seed+uint64(t.rounds)); seed++ {
		r := newRound(t, seed, filepath.Join(t.Dir, "round"))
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
		return fmt.Errorf("findings of %d kinds", len(t.found))
	}
	return nil
}

func (t *trial) table(title string, counts map[string]int) {
	fmt.Fprintln(t.out, title+":")
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(t.out, "%7d  %s\n", counts[kind], kind)
	}
}
