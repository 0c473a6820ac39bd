// Command simulate builds the tests of test/simulation with a deterministic runtime, and runs them on all cores, each
// seed in a process of its own. A run that fails prints the command that repeats it.
//
//	make simulate                                  the directed tests, and 48 runs of each random one
//	make simulate SIM='-run Random -seeds 17'      one run, whose log is kept; -dump adds all that is sent
//	make simulate SIM='-run Random -seeds new -cpu 90s'   search for so much CPU time, or until a run fails
//	make simulate SIM='-seeds new -total 48h -table'   two simulated days, and which features have met which faults
//	make simulate SIM='-seeds 1-100 -twice'        each run twice, which must give the same bytes
//	make simulate SIM='-run Property -seeds 1-500'   random chains of pipelines, whose rows must be their queries'
//	make simulate SIM=-planted                     the faults of earlier releases, which random runs must find
//	make simulate SIM='-run Random -seeds 1-200 -reach'   the share of runs that execute each rare branch
//
// The runtime is edited through go build's -overlay, so the installed Go stays as it is. It must be Go 1.27.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/signal"
	"path"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ayder/tools/internal/program"
)

func main() {
	tool := program.Program[*options]{Name: "simulate", Parse: parse, Do: simulate}
	os.Exit(tool.Run(os.Args[1:], os.Stdout, os.Stderr))
}

// randomTest and propertyTest get every seed. The other tests of their package are directed, and get only the first.
const (
	simulationPackage = "test/simulation"
	randomTest        = "TestRandom"
	propertyTest      = "TestPipelineProperty"
	seedsDefault      = 48 // two turns of the themes
)

type options struct {
	// These decide what a seed does.
	pkg, tags, plant string
	work, faults     string
	nodes            int
	length           time.Duration
	given            []string // those of them that were given, as arguments

	tests                       *regexp.Regexp
	first, last                 uint64 // seeds
	total, cpu                  time.Duration
	cores                       int
	twice, dump, table, planted bool
	measure                     bool
}

func parse(f *flag.FlagSet, args []string) (o *options, err error) {
	o = &options{}
	f.StringVar(&o.pkg, "package", simulationPackage, "whose tests run, such as test/integration")
	f.StringVar(&o.tags, "tags", "", "further build tags, such as invariants")
	f.StringVar(&o.plant, "plant", "", "build with this fault of "+plantedDir)
	f.StringVar(&o.work, "work", "", "`workloads`, with commas, or all; by default the seed chooses some")
	f.StringVar(&o.faults, "faults", "", "`faults`, with commas, all or none; by default the seed chooses some")
	f.IntVar(&o.nodes, "nodes", 0, "of the cluster; by default the seed chooses")
	f.DurationVar(&o.length, "for", 0, "simulated time for which a run has faults; by default the seed chooses")
	decisive := map[string]bool{}
	f.VisitAll(func(option *flag.Flag) { decisive[option.Name] = true })

	tests := f.String("run", "", "only the tests that match this `pattern`; Random leaves out the directed ones")
	seeds := f.String("seeds", fmt.Sprint("1-", seedsDefault),
		"a `seed`, a range such as 1-100, or new: as many as by default, from a random one on")
	f.DurationVar(&o.total, "total", 0, "go on from the first seed until so much time has been simulated")
	f.DurationVar(&o.cpu, "cpu", 0, "go on from the first seed until a run fails, or for so much CPU time")
	f.IntVar(&o.cores, "cores", runtime.GOMAXPROCS(0), "runs, or compilers, at a time")
	f.BoolVar(&o.twice, "twice", false, "run each seed twice, and compare all that is sent and logged")
	f.BoolVar(&o.dump, "dump", false, "log the beginning of all that is sent")
	f.BoolVar(&o.table, "table", false, "print how often each workload was active during each fault")
	f.BoolVar(&o.measure, "reach", false, "print the share of runs that execute each branch of "+branchesFile)
	f.BoolVar(&o.planted, "planted", false, "search for each planted fault, or for those of -plant, with commas")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	f.Visit(func(option *flag.Flag) {
		if decisive[option.Name] {
			o.given = append(o.given, "-"+option.Name, option.Value.String())
		}
	})
	if f.NArg() > 0 || o.cores < 1 {
		return nil, errors.New("there are only flags, and -cores is at least 1")
	}
	if o.nodes < 0 || o.nodes == 2 {
		return nil, errors.New("-nodes is 1, or at least 3")
	}
	if o.pkg = path.Clean(o.pkg); o.pkg != simulationPackage && (o.total > 0 || o.planted) {
		return nil, fmt.Errorf("-total and -planted are only for %s", simulationPackage)
	}
	if o.tests, err = regexp.Compile(*tests); err != nil {
		return nil, err
	}
	o.first, o.last, err = parseSeeds(*seeds)
	if o.total > 0 || o.cpu > 0 || o.planted {
		o.last = math.MaxUint64
	}
	return o, err
}

func parseSeeds(text string) (first, last uint64, err error) {
	if text == "new" {
		first = rand.Uint64N(1e9)
		return first, first + seedsDefault - 1, nil
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(from, 10, 64)
	last, errLast := strconv.ParseUint(to, 10, 64)
	if errFirst != nil || errLast != nil || first > last {
		return 0, 0, fmt.Errorf("-seeds is a number, a range such as 1-100, or new, and not %q", text)
	}
	return first, last, nil
}

func simulate(o *options, out io.Writer) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	scratch, err := os.MkdirTemp("", "simulate-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if o.planted {
		return searchPlanted(ctx, o, scratch, out)
	}
	b, err := build(o, scratch)
	if err != nil {
		return err
	}
	tests, err := b.tests(o.tests)
	if err != nil {
		return err
	}
	return b.report(ctx, tests, out)
}

// report makes the runs, and tells of those that fail.
func (b *binary) report(ctx context.Context, tests []string, out io.Writer) error {
	var sum totals
	err := b.runAll(ctx, tests, func(r *result) (more bool) {
		sum.add(r)
		if b.reach != nil {
			b.reach.add(r.output)
		}
		if r.err != nil {
			fmt.Fprintf(out, "FAIL %s, seed %d: %v\n     log: %s\n     repeat: %s\n",
				r.test, r.seed, r.err, r.log, b.repeat(r))
		} else if r.log != "" {
			fmt.Fprintf(out, "ok   %s, seed %d; log: %s\n", r.test, r.seed, r.log)
		}
		if b.cpu > 0 && (sum.failed > 0 || sum.cpu >= b.cpu) {
			return false
		}
		return b.total == 0 || sum.simulated < b.total
	})
	if b.table {
		sum.met.print(out)
	}
	if b.reach != nil {
		b.reach.print(out)
		path, errKeep := b.keep(blocksLog, b.reach.list())
		fmt.Fprintln(out, "every block is in", path)
		err = errors.Join(err, errKeep)
	}
	fmt.Fprintf(out, "from seed %d: %v\n", b.first, &sum)
	if sum.failed > 0 {
		err = errors.Join(err, fmt.Errorf("%d of %d runs have failed", sum.failed, sum.runs))
	}
	return err
}
