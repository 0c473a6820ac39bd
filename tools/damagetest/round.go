package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// round is the life of one log. A round reads as a script without error handling. Whatever ends it early, a finding or
// a failure of the test itself, unwinds to play as an abort.
type round struct {
	*trial
	seed  uint64
	rand  *rand.Rand
	work  string
	story strings.Builder

	servers []*node // all that were started
	server  *node   // the one on the data directory
	ledger  *ledger
	bulk    int // number of the topic that takes the large messages

	backedUp  *ledger // what the backup's newest point holds; nil: there is no backup
	snapped   *ledger // what the snapshot holds; nil: there is none
	forked    bool    // the log was cut or set back since the backup, which may refuse it
	setBack   bool    // and no tool had a hand in it, so nothing in the files says so
	badBlocks []int64 // positions at which some file was given an unreadable block
}

// The directories of a round.
const (
	dirData     = "data"
	dirBackup   = "backup"
	dirSnapshot = "snapshot" // the data directory at an earlier time
	dirDamaged  = "damaged"  // the data directory before the repair
	dirCopy     = "copy"     // to try something on
	dirSalvage  = "salvage"  // a backup of a damaged log
	dirRestored = "restored"
)

// node is a server and a connection to it.
type node struct {
	*proc.Server
	*testkit.Client
}

type abort struct{ error }

var errFound = errors.New("a promise was broken")

func newRound(t *trial, seed uint64, work string) *round {
	return &round{trial: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), work: work, ledger: newLedger()}
}

func (r *round) play() (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case abort:
			err = p.error
		default:
			panic(p)
		}
		for _, n := range r.servers {
			n.Close()
			err = errors.Join(err, n.Kill())
		}
	}()
	r.logStep("round", "seed %d", r.seed)
	must(os.MkdirAll(r.work, 0o700))
	r.server = r.start("first start", dirData)
	for range accidents {
		r.writeHistory()
		r.accident()
	}
	r.write()
	r.backUp()
	return nil
}

func must(err error) {
	if err != nil {
		panic(abort{err})
	}
}

func (r *round) path(dir string) string { return filepath.Join(r.work, dir) }

func (r *round) oneIn(n int) bool { return r.rand.IntN(n) == 0 }

func (r *round) remove(dir string) { must(os.RemoveAll(r.path(dir))) }

func (r *round) copy(from, to string) {
	r.remove(to)
	must(os.CopyFS(r.path(to), os.DirFS(r.path(from))))
}

func (r *round) tell(format string, args ...any) {
	w := r.out
	if !r.verbose {
		w = &r.story
	}
	fmt.Fprintf(w, format+"\n", args...)
}

// logStep counts a step and adds it to the story.
func (r *round) logStep(kind, format string, args ...any) {
	r.done[kind]++
	r.tell("%s: %s", kind, fmt.Sprintf(format, args...))
}

// addFinding reports a broken promise. With -keep-going the round goes on.
func (r *round) addFinding(who, what string, detail any) {
	kind := who + ": " + what
	r.found[kind]++
	if r.found[kind] == 1 || r.verbose {
		fmt.Fprintf(r.out, "FOUND with seed %d: %s: %v\n", r.seed, kind, detail)
	}
	if !r.keepGoing {
		must(errFound)
	}
}

// abortOn makes a finding of an error after which the round cannot go on.
func (r *round) abortOn(err error, who, what string) {
	if err != nil {
		r.addFinding(who, what, err)
		must(errFound)
	}
}

func (r *round) tryStart(dir string) (*node, error) {
	s, err := proc.Start(proc.Options{Bin: r.Bin, Dir: r.path(dir), Args: r.args})
	if err != nil {
		return nil, err
	}
	c, err := testkit.Dial(s.Addr)
	if err != nil {
		return nil, errors.Join(err, s.Kill())
	}
	n := &node{s, c}
	r.servers = append(r.servers, n)
	return n, nil
}

// start starts a server on a directory that who has left as sound.
func (r *round) start(who, dir string) *node {
	n, err := r.tryStart(dir)
	r.abortOn(err, who, "the server does not start")
	return n
}

// stop ends the server, by a crash or in good order.
func (r *round) stop() {
	r.server.Close()
	if r.oneIn(2) {
		r.logStep("crash", "SIGKILL")
		must(r.server.Kill())
		return
	}
	r.logStep("stop", "SIGTERM")
	_, err := r.server.Terminate(testkit.HangGuard)
	must(err)
}

// outcome is how a tool ended.
type outcome struct {
	status         int
	stdout, stderr string
}

// String is the status and the error message.
func (o outcome) String() string { return fmt.Sprintf("status %d %.300q", o.status, o.stderr) }

// tool runs a command of the program on the disk with the bad blocks.
func (r *round) tool(args ...string) outcome {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.HangGuard)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, r.Bin, args...)
	cmd.Env = proc.Environment()
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	var err error
	if len(r.badBlocks) > 0 && r.noEIO == nil {
		err = withBadBlocks(r.badBlocks, cmd.Run)
	} else {
		err = cmd.Run()
	}
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must(err)
	}
	o := outcome{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
	r.done[fmt.Sprintf("ayder %s, status %d", args[0], o.status)]++
	r.tell("$ ayder %s\n%s%s(status %d)", strings.Join(args, " "), o.stdout, o.stderr, o.status)
	if !slices.Contains([]int{exitFine, exitRefused, exitDamaged}, o.status) {
		r.abortOn(errors.New(o.String()), args[0], "ends with a status other than 0, 1 and 3")
	}
	return o
}
