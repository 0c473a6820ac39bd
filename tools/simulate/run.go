package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	logDir    = "bin/simulation"
	dumpBytes = 900 // of each write to a connection, with -dump

	// hangGuard is real time, for a run that computes for ever. It is far beyond any that ends.
	hangGuard = time.Hour
)

var (
	// summaryLine is the last that a run of test/simulation prints.
	summaryLine = regexp.MustCompile(`(?m)^SUMMARY (.*)$`)
	// causeLine is the first of a log that says why it has failed.
	causeLine = regexp.MustCompile(`(?m)(FINDING|^panic:|^fatal error:|^SIGQUIT|^ +\w+_test\.go:\d+:).*$`)
	// usageLine says that a run has refused a flag, as it would with any seed.
	usageLine = regexp.MustCompile(`(?m)USAGE (.*)$`)

	errUsage       = errors.New("wrong usage")
	errInterrupted = errors.New("a run was interrupted")
)

// result is what has become of one test with one seed.
type result struct {
	test string
	seed uint64
	err  error
	log  string // its path, if it is kept
	cpu  time.Duration
	peak int64 // resident memory, in KiB on Linux

	output []byte // of its process

	Simulated time.Duration
	Met       table
}

// runAll gives each result to take, one at a time. Once that wants no more, it still gets those of the runs that are
// under way, because they may fail. The error is an interrupt, or a flag that a run has refused.
func (b *binary) runAll(ctx context.Context, tests []string, take func(*result) (more bool)) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var mu sync.Mutex
	var running sync.WaitGroup
	wanted, cores := true, make(chan struct{}, b.cores)
	for r := range b.plan(tests) {
		cores <- struct{}{}
		mu.Lock()
		goOn := wanted
		mu.Unlock()
		if !goOn || ctx.Err() != nil {
			break
		}
		running.Go(func() {
			r.err = b.run(ctx, r)
			if errors.Is(r.err, errUsage) || errors.Is(r.err, errInterrupted) {
				abort(r.err)
			}
			mu.Lock()
			if ctx.Err() == nil && !take(r) {
				wanted = false
			}
			mu.Unlock()
			<-cores
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// plan yields the runs to be made.
func (b *binary) plan(tests []string) iter.Seq[*result] {
	return func(yield func(*result) bool) {
		for seed := b.first; seed <= b.last && len(tests) > 0; seed++ {
			for _, test := range tests {
				if !yield(&result{test: test, seed: seed}) {
					return
				}
			}
			seeded := slices.DeleteFunc(slices.Clone(tests), isDirected)
			if b.pkg == simulationPackage && len(seeded) > 0 {
				tests = seeded
			}
		}
	}
}

func isDirected(test string) bool { return test != randomTest && test != propertyTest }

// run keeps the log of a run that fails, or is of the only seed.
func (b *binary) run(ctx context.Context, r *result) error {
	log, err := b.once(ctx, r)
	r.output = log
	if usage := usageLine.FindSubmatch(log); err != nil && usage != nil {
		return fmt.Errorf("%w: %s", errUsage, usage[1])
	}
	if b.twice && err == nil {
		var second []byte
		if second, err = b.once(ctx, r); err == nil {
			err = firstDifference(log, second)
		}
	}
	if summary := summaryLine.FindSubmatch(log); summary != nil {
		err = errors.Join(err, json.Unmarshal(summary[1], r))
	}
	if ctx.Err() != nil || errors.Is(err, errInterrupted) || (err == nil && b.first != b.last) {
		return err
	}
	var errKeep error
	r.log, errKeep = b.keep(fmt.Sprintf("%s-%d.log", cmp.Or(b.plant, r.test), r.seed), log)
	return errors.Join(err, errKeep)
}

// keep writes a file into logDir, and returns its path in the module.
func (b *binary) keep(name string, content []byte) (path string, err error) {
	path = filepath.Join(logDir, name)
	return path, errors.Join(os.MkdirAll(filepath.Join(b.root, logDir), 0o755),
		os.WriteFile(filepath.Join(b.root, path), content, 0o644))
}

func (b *binary) once(ctx context.Context, r *result) (log []byte, err error) {
	// A temporary name that another run has taken would use up a random number.
	scratch, err := os.MkdirTemp(filepath.Dir(b.path), "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	out, err := os.Create(filepath.Join(scratch, "log")) // unlike a pipe, a file never makes the run wait
	if err != nil {
		return nil, err
	}
	defer out.Close()

	cmd := b.command("-test.run", "^"+r.test+"$")
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Env = append(cmd.Env, "TMPDIR="+scratch, fmt.Sprint("AYDER_TEST_SEED=", r.seed))
	if b.dump {
		cmd.Env = append(cmd.Env, fmt.Sprint("SIM_DUMP=", dumpBytes))
	} else if b.twice {
		cmd.Env = append(cmd.Env, "SIM_DUMP=0")
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	guard := time.AfterFunc(hangGuard, func() { _ = cmd.Process.Signal(syscall.SIGQUIT) }) // it may just have ended
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()                      // likewise
	failure := cmd.Wait()
	guard.Stop()
	if cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGINT {
		return nil, errInterrupted // Ctrl-C may reach the run before it reaches this process
	}
	r.cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	r.peak = int64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)

	log, err = os.ReadFile(out.Name())
	if cause := causeLine.Find(log); failure != nil && cause != nil {
		failure = fmt.Errorf("%.500s", bytes.TrimSpace(cause))
	}
	return log, errors.Join(failure, err)
}

// firstDifference returns nil if two logs are the same.
func firstDifference(a, b []byte) error {
	if bytes.Equal(a, b) {
		return nil
	}
	linesA, linesB := bytes.Split(a, []byte("\n")), bytes.Split(b, []byte("\n"))
	i := 0
	for i < min(len(linesA), len(linesB))-1 && bytes.Equal(linesA[i], linesB[i]) {
		i++
	}
	return fmt.Errorf("two runs differ from line %d on:\n%.300s\n%.300s", i+1, linesA[i], linesB[i])
}

// repeat returns the command that makes the same run again.
func (b *binary) repeat(r *result) string {
	name := r.test // It may also match longer names, whose tests then run in processes of their own.
	if name == randomTest {
		name = "Random"
	}
	args := slices.Concat(b.given, []string{"-run", name, "-seeds", fmt.Sprint(r.seed)})
	if b.twice {
		args = append(args, "-twice")
	}
	return fmt.Sprintf("make simulate SIM='%s'", strings.Join(args, " "))
}

// totals are those of many runs.
type totals struct {
	runs, failed   int
	simulated, cpu time.Duration
	peak           int64
	met            table
}

func (t *totals) add(r *result) {
	t.runs++
	if r.err != nil {
		t.failed++
	}
	t.simulated += r.Simulated
	t.cpu += r.cpu
	t.peak = max(t.peak, r.peak)
	t.met.add(r.Met)
}

func (t *totals) String() string {
	return fmt.Sprintf("%d runs, %d failed; %v simulated in %v of CPU time, and at most %d MiB",
		t.runs, t.failed, t.simulated.Round(time.Second), t.cpu.Round(time.Second), t.peak>>10)
}
