// Command suite runs the measurements, and makes a report, BENCHMARKS.md and bench/features.md of them. bench/run.sh
// builds and starts it.
//
// Each part starts the servers that it compares, as real processes with fresh data directories, and measures them in
// alternating rounds.
//
//	parts.go    the parts, and the plan of a run
//	lab.go      starting servers and running the load generator
//	group.go    clusters; idle.go waits until they have nothing to do
//	netns.go    a cluster in network namespaces
//	zones.go    clusters in emulated zones; delays.go measures their lines and disks
//	gaps.go     the time between a client's acknowledgements; scrape.go reads a server's metrics
//	wrk.go      the second client; closed.go has the closed loop that several parts share
//	fetch.go    a third, for Kafka's fetch
//	machine.go  the limit of the disk
//	busy.go     a server with every kind of housekeeping; causes.go reads its slow log
//	traffic.go  the servers that get realistic traffic
//	summary.go  medians; disturbed.go repeats what the host has disturbed
//	part_*.go   what each part measures, and its tables in the report
//	libraries/  the programs in Python and JavaScript that the part libraries runs
//	record.go   run.json, which keeps every round of every part
//	page.go     BENCHMARKS.md, from page.tmpl and run.json alone
//	peers.go    its tables of other systems' single writes; losses.go finds where they are better
//	features.go bench/features.md, from the same run.json
//	publish.go  puts a run into the repository
//	markdown.go tables
//	host.go     the machine and the programs
//
// After each part it writes run.json, report.md, page.md and features.md to -out, where logs go too. A part that fails
// does not stop the others, but the exit code is 1. A later start with the same programs replaces only the parts that
// it runs.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

// usualNodeFlags make a server fail where it would fall back to another backend.
const usualNodeFlags = "--backend uring"

// settings is what the command line chose.
type settings struct {
	parts    []string
	rounds   int           // 0: as planned for each part
	duration time.Duration // of one measurement
	brief    bool          // leave out the servers and loads that the page does not show
	shrink   int           // divides the sizes of the tools
	publish  string        // a run.json to publish, instead of measuring
	amend    bool          // it replaces only its own parts
	warmup   time.Duration
	pause    time.Duration
	out      string
	messages int64 // of the restart part

	quick     bool          // a trial of the suite, whose figures mean nothing
	repeatFor time.Duration // for one part's repeats of disturbed measurements
	calm      time.Duration // files at rest for so long before a cluster is measured

	kills     int      // of the part pauses
	nodeFlags []string // of every node of a cluster of ayder, and of builds
	builds    []string // of ayder, to compare with the first

	kafka       string        // directory of its jars
	kafkaWarmup time.Duration // at most

	// Programs; an empty name leaves its part of the comparison out.
	ayder, bench, redis, nats, floor string
	wrk                              string
	tools, zonesScript               string
	floorMiB                         int
}

// parse reads the command line.
func parse(args []string, stderr io.Writer) (settings, error) {
	var s settings
	f := flag.NewFlagSet("suite", flag.ContinueOnError)
	f.SetOutput(stderr)
	names := f.String("parts", "",
		"`parts` to run, separated by blanks (default: all that are published): "+strings.Join(partNames(), " "))
	builds := f.String("compare", "", "`programs` of ayder to compare with the first of them, separated by blanks")
	f.IntVar(&s.rounds, "rounds", 0, "interleaved rounds (default: as planned for each part)")
	f.DurationVar(&s.duration, "d", time.Second, "of one measurement")
	extras := f.Bool("extras", false, "also measure the servers and loads that the page does not show")
	f.IntVar(&s.shrink, "shrink", 1, "divide the numbers of keys, topics, jobs and records by this")
	f.StringVar(&s.publish, "publish", "", "measure nothing, and publish this run.json `file` in the repository -out")
	f.BoolVar(&s.amend, "amend", false, "with -publish, keep the published parts that the run lacks")
	f.StringVar(&s.tools, "tools", "", "`directory` with the other programs that bench/run.sh builds")
	f.DurationVar(&s.warmup, "warmup", 300*time.Millisecond, "before each measurement")
	f.DurationVar(&s.pause, "pause", 50*time.Millisecond, "after each measurement, for what the load has left to do")
	f.StringVar(&s.out, "out", "bench/out", "`directory` for the report; data lies there too while it runs")
	f.DurationVar(&s.repeatFor, "repeat-for", time.Minute, "each part's time for repeating what the host has disturbed")
	f.BoolVar(&s.quick, "quick", false, "mark the run as a trial; with -publish, accept such a run")
	s.clusterFlags(f)
	nodeFlags := f.String("node-flags", "", "further `flags` of ayder's clusters and of -compare, separated by blanks")
	f.Int64Var(&s.messages, "messages", 8_000_000, "of the restart part")
	f.StringVar(&s.ayder, "ayder", "bin/ayder", "server `program`")
	f.StringVar(&s.bench, "bench", "", "ayder-bench `program`")
	f.StringVar(&s.wrk, "wrk", "", "wrk `program`")
	f.StringVar(&s.redis, "redis", "", "redis-server `program`")
	f.StringVar(&s.nats, "nats", "", "nats-server `program`")
	f.StringVar(&s.kafka, "kafka", "", "`directory` of Kafka's jars")
	f.DurationVar(&s.kafkaWarmup, "kafka-warmup", 200*time.Second, "after so long Kafka is measured, warm or not")
	f.StringVar(&s.zonesScript, "zones", "bench/cloud/zones.py", "the `program` that emulates the zones")
	f.StringVar(&s.floor, "floor", "", "floor `program`")
	f.IntVar(&s.floorMiB, "floor-mib", 1024, "size of the floor program's file")
	if err := f.Parse(args); err != nil {
		return s, err
	}
	*names = strings.ReplaceAll(*names, "clients", shapesPart) // its former name
	s.parts, s.nodeFlags = strings.Fields(*names), strings.Fields(usualNodeFlags+" "+*nodeFlags)
	s.builds, s.brief = strings.Fields(cmp.Or(*builds, s.ayder)), !*extras
	if len(s.parts) == 0 {
		s.parts = namesOf(releasePlan)
	}
	return s, s.check()
}

// clusterFlags are those of the parts with clusters.
func (s *settings) clusterFlags(f *flag.FlagSet) {
	f.DurationVar(&s.calm, "calm", 200*time.Millisecond,
		"files are unchanged for so long before a cluster is measured; 0: do not wait")
	f.IntVar(&s.kills, "kills", 6, "of leaders in the part pauses, and as many cuts")
}

// check refuses what could not run.
func (s *settings) check() error {
	if s.bench == "" && s.publish == "" {
		return errors.New("-bench is missing")
	}
	if s.rounds < 0 || s.duration <= 0 || s.kills < 1 {
		return fmt.Errorf("%d rounds of %v, %d kills", s.rounds, s.duration, s.kills)
	}
	if s.shrink < 1 {
		return errors.New("-shrink is at least 1")
	}
	for _, name := range s.parts {
		if _, ok := findPart(name); !ok {
			return fmt.Errorf("unknown part %q: %s", name, strings.Join(partNames(), " "))
		}
	}
	return nil
}

// run is main without the process.
func run(ctx context.Context, args []string, log io.Writer) error {
	s, err := parse(args, log)
	if err != nil {
		return err
	}
	if s.publish != "" {
		return publish(s.publish, s.out, s.quick, s.amend, log)
	}
	l, err := newLab(ctx, s, log)
	if err != nil {
		return err
	}
	defer l.close()
	r, err := l.openRecord()
	if err != nil {
		return err
	}
	if err := r.checkServer(); err != nil {
		fmt.Fprintln(log, "suite: this run cannot be published:", err)
	}
	var failed []error
	for _, name := range s.parts {
		p, _ := findPart(name)
		measured := l.recordPart(p)
		if ctx.Err() != nil {
			return errors.Join(append(failed, fmt.Errorf("interrupted in part %s", name))...)
		}
		if old, ok := r.Parts[name]; ok {
			measured.Replaced = old.Replaced + 1
		}
		r.Parts[name] = measured
		if measured.Error != "" {
			failed = append(failed, fmt.Errorf("part %s: %s", name, measured.Error))
			fmt.Fprintln(log, "suite:", failed[len(failed)-1])
		}
		if err := r.save(l.out); err != nil { // the next part may be saved, and this one with it
			failed = append(failed, err)
			fmt.Fprintln(log, "suite:", err)
		}
	}
	fmt.Fprintln(log, "wrote page.md, features.md, report.md and", recordFile, "in", l.out)
	return errors.Join(failed...)
}
