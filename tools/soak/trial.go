package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/internal/testkit/proc"
)

// trial is one run: clients at work, rest, audit, restart, audit, check. A client stops at its first fault, because its
// model is no longer valid; the others continue as long as the server does. The server's log is searched for faults
// that no client can see.
type trial struct {
	options
	out       io.Writer
	dir       string
	server    *proc.Server
	began     time.Time
	restarted bool // since the load
	refused   atomic.Int64
	steps     atomic.Int64

	mu     sync.Mutex
	faults int
}

func (t *trial) run() (err error) {
	if err := t.start(0); err != nil {
		return err
	}
	t.began = time.Now()
	clients := t.newMembers()
	t.all(clients, func(c *client, p workload) error {
		for time.Since(t.began) < t.duration && t.sound() {
			if err := p.step(); err != nil {
				return err
			}
			t.steps.Add(1)
		}
		return nil
	})
	fmt.Fprintf(t.out, "%v: %d steps; %d requests were refused by a busy server\n",
		t.since(), t.steps.Load(), t.refused.Load())
	t.audit(clients)
	if err := t.err(); err != nil {
		return err
	}
	if err := errors.Join(t.stop(), t.start(t.server.Port)); err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	t.restarted = true
	t.audit(clients)
	if err := errors.Join(t.err(), t.stop()); err != nil {
		return fmt.Errorf("after a restart: %w", err)
	}
	return t.server.CheckData()
}

func (t *trial) start(port int) (err error) {
	args := append(strings.Fields(serverArgs), "--loops", strconv.Itoa(t.loops))
	t.server, err = proc.Start(proc.Options{Bin: t.bin, Dir: t.dir, Port: port, Backend: t.backend, Args: args})
	return err
}

func (t *trial) stop() error { return errors.Join(t.server.Stop(), t.complaints()) }

func (t *trial) kill() error {
	if t.server == nil {
		return nil
	}
	return t.server.Kill()
}

type member struct {
	*client
	workload
}

func (t *trial) newMembers() []member {
	all := make([]member, t.clients)
	for i := range all {
		k := t.kinds[i%len(t.kinds)]
		c := &client{
			trial: t, name: fmt.Sprintf("%s%d", k.name, i/len(t.kinds)),
			random: rand.New(rand.NewPCG(t.seed, uint64(i))), patience: patienceMax,
		}
		all[i] = member{client: c, workload: k.open(c)}
	}
	return all
}

// all runs something for every client that has not failed, at the same time, and tells what was wrong.
func (t *trial) all(members []member, do func(*client, workload) error) {
	var running sync.WaitGroup
	for i := range members {
		m := &members[i]
		if m.workload == nil {
			continue
		}
		running.Go(func() {
			if err := do(m.client, m.workload); err != nil {
				t.fault(m.name, err)
				m.workload = nil
			}
			m.hangUp()
		})
	}
	running.Wait()
}

func (t *trial) audit(members []member) {
	if !t.sound() {
		return
	}
	if err := t.rest(); err != nil {
		t.fault("rest", err)
	}
	t.all(members, func(_ *client, p workload) error { return p.audit() })
}

func (t *trial) since() time.Duration { return time.Since(t.began).Round(time.Millisecond) }

// fault tells what a client has found. Of a server that has ended only the first one tells.
func (t *trial) fault(who string, err error) {
	_, _ = t.server.Exit(deathWait)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.faults++; t.faults > faultsMax || !t.server.Alive() && t.faults > 1 {
		return
	}
	fmt.Fprintf(t.out, "FAULT after %v: %s: %v\n", t.since(), who, err)
}

// sound tells whether it is worth going on.
func (t *trial) sound() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.faults < faultsMax && t.server.Alive()
}

func (t *trial) err() error {
	var ended error
	if !t.server.Alive() {
		ended = proc.ErrEnded
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.faults > 0 {
		ended = errors.Join(fmt.Errorf("%d clients found faults", t.faults), ended)
	}
	return errors.Join(ended, t.complaints())
}

// complaint is how a server begins to speak of its own faults.
var complaint = regexp.MustCompile(`(?m)^.*(WARNING: DATA RACE|^panic: |^fatal error: |level=ERROR).*$`)

// complaints is what the server said of its own faults, from the first on.
func (t *trial) complaints() error {
	said := t.server.Log()
	at := complaint.FindStringIndex(said)
	if at == nil {
		return nil
	}
	return fmt.Errorf("the server said:\n%.5000s", said[at[0]:])
}
