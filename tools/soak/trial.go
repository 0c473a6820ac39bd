package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// trial is one run: clients at work, audit, kill, audit, restart, audit, restore, audit, check. A client stops
// at its first fault, because its model is no longer valid; the others continue as long as the server does. The
// server's log is searched for faults that no client can see.
type trial struct {
	options
	out       io.Writer
	dir       string
	server    *proc.Server
	gateway   *proc.Server // a node of another cluster, until the load ends
	kafkaAddr string
	receivers http.ServeMux // of pushed jobs
	overtime  time.Duration // how much longer the load may last while some work has not been done
	began     time.Time
	restarted bool // since the load
	refused   atomic.Int64

	mu     sync.Mutex
	faults int
	work   map[string]int // how often each kind of client has done each thing
}

func (t *trial) run() (err error) {
	if t.kafkaAddr, err = testkit.FreeAddr(); err != nil {
		return err
	}
	receiver := httptest.NewServer(&t.receivers)
	defer receiver.Close()
	backups, err := os.MkdirTemp(filepath.Dir(t.dir), "backup")
	if err != nil {
		return err
	}
	if err := t.startRouted("soak "+receiver.URL, "--backup-to", backups); err != nil {
		return err
	}
	clients := t.newMembers()
	t.load(clients)
	if err := t.endGateway(); err != nil {
		t.fault("gateway", err)
	}
	t.audit(clients)
	if err := t.err(); err != nil {
		return err
	}
	t.restarted = true
	for _, end := range []struct {
		name string
		do   func() error
	}{{"kill", t.kill}, {"restart", t.stop}, {"restore", t.loseDisk}} {
		if err := errors.Join(end.do(), t.start(t.server.Port)); err != nil {
			return fmt.Errorf("%s: %w", end.name, err)
		}
		t.audit(clients)
		if err := t.err(); err != nil {
			return fmt.Errorf("after a %s: %w", end.name, err)
		}
	}
	return errors.Join(t.stop(), t.server.CheckData())
}

// load lets the clients work for the duration, and then until every kind of work has been done, so that a short run on
// a slow machine cannot pass by leaving something out.
func (t *trial) load(clients []member) {
	t.began = time.Now()
	t.all(clients, func(c *client, p workload) error {
		for t.mayContinue() &&
			(t.since() < t.duration || (len(t.workNotDone()) > 0 && t.since() < t.duration+t.overtime)) {
			if err := p.step(); err != nil {
				return err
			}
			t.count(c.kind)
		}
		return nil
	})
	fmt.Fprintf(t.out, "%v: %d requests were refused by a busy server; done: %v\n", t.since(), t.refused.Load(), t.work)
	if undone := t.workNotDone(); len(undone) > 0 {
		t.fault("load", fmt.Errorf("never done: %s", strings.Join(undone, ", ")))
	}
}

func (t *trial) count(work string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.work[work]++
}

// workNotDone lists the work that no client has done yet. A fault excuses it, because its client has stopped.
func (t *trial) workNotDone() (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, n := range t.work {
		if n == 0 && t.faults == 0 {
			names = append(names, name)
		}
	}
	return names
}

func (t *trial) start(port int) (err error) {
	args := append(strings.Fields(serverArgs), "--shards", strconv.Itoa(t.shards),
		"--kafka-listen", t.kafkaAddr, "--kafka-join-delay", "0")
	server, err := proc.Start(proc.Options{
		Bin: t.Bin, Dir: t.dir, Port: port, Backend: t.backend, Args: append(args, t.flags...),
	})
	if err == nil {
		t.server = server
	}
	return err
}

func (t *trial) stop() error { return errors.Join(t.server.Stop(), loggedFaults(t.server)) }

// loseDisk leaves the next start nothing but the continuous backup.
func (t *trial) loseDisk() error {
	if err := errors.Join(t.stop(), t.server.CheckData()); err != nil {
		return err
	}
	return os.RemoveAll(t.dir)
}

func (t *trial) kill() (err error) {
	for _, s := range []*proc.Server{t.server, t.gateway} {
		if s != nil {
			err = errors.Join(err, s.Kill())
		}
	}
	return err
}

type member struct {
	*client
	workload
}

func (t *trial) newMembers() []member {
	all := make([]member, t.clients)
	t.work = map[string]int{}
	for i := range all {
		k := t.kinds[i%len(t.kinds)]
		c := &client{
			trial: t, kind: k.name, name: fmt.Sprintf("%s%d", k.name, i/len(t.kinds)),
			random: rand.New(rand.NewPCG(t.seed, uint64(i))), patience: patienceMax,
			routed: i/len(t.kinds)%routedEvery == 1,
		}
		all[i] = member{client: c, workload: k.open(c)}
		t.work[k.name] = 0
		if c.routed && k.name == "log" {
			t.work[forwarded] = 0
		}
		for _, work := range k.work {
			t.work[k.name+" "+work] = 0
		}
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
	if !t.mayContinue() {
		return
	}
	if err := awaitMetrics(t.server, checkIdleMetrics); err != nil {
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
	t.faults++
	if t.faults > faultsMax || (!t.server.Alive() && t.faults > 1) {
		return
	}
	fmt.Fprintf(t.out, "FAULT after %v: %s: %v\n", t.since(), who, err)
}

// mayContinue reports whether the server lives and the limit of faults is not reached.
func (t *trial) mayContinue() bool {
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
	return errors.Join(ended, loggedFaults(t.server))
}

// complaint is how a server begins to speak of its own faults.
var complaint = regexp.MustCompile(`(?m)^.*(WARNING: DATA RACE|^panic: |^fatal error: |level=ERROR).*$`)

// loggedFaults is what a server said of its own faults, from the first on.
func loggedFaults(s *proc.Server) error {
	said := s.Log()
	at := complaint.FindStringIndex(said)
	if at == nil {
		return nil
	}
	return fmt.Errorf("the server said:\n%.5000s", said[at[0]:])
}
