//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/test/testkit"
	"ayder/test/testkit/sim"
)

const (
	faultMax    = 40 * time.Second // longer than the libraries retry
	activeSince = 15 * time.Second // a workload that has made progress so recently is active

	// unnoticedFor is about how long a leader takes requests after it has been cut off.
	unnoticedFor = 250 * time.Millisecond
)

// TestRandom lets the seed choose a world, some workloads and some faults, mostly those of its theme. A few faults find
// more than all at once, because most keep others from having an effect.
func TestRandom(t *testing.T) {
	// These choices have a generator of their own, so that a change of the code leaves them as they are.
	random := rand.New(rand.NewPCG(sim.Seed, 0))
	th := themeOf(t, sim.Seed)
	s := randomSetup(random, th)
	nodes, err := strconv.Atoi(setting("SIM_NODES", "0"))
	testkit.Must(t, err)
	if nodes > 0 {
		s.nodes = nodes
	}
	length, err := time.ParseDuration(setting("SIM_FOR", "2m"))
	testkit.Must(t, err)

	names, _ := choose(t, "SIM_WORK", workloadNames(), func(name string) string { return name },
		chooser(random, th.work, 85, 6, 30+random.IntN(40)))
	kinds, named := choose(t, "SIM_FAULTS", faults, func(f fault) string { return f.name },
		chooser(random, th.faults, 75, 3, 30))
	kinds = slices.DeleteFunc(kinds, func(f fault) bool {
		if nodes > 0 && !f.suits(nodes) && slices.Contains(strings.Split(setting("SIM_FAULTS", ""), ","), f.name) {
			t.Fatalf("USAGE the fault %s cannot be made with -nodes %d", f.name, nodes)
		}
		return !f.suits(s.nodes) || (!named && f.needs != "" && !slices.Contains(names, f.needs))
	})
	for _, f := range kinds {
		names = append(names, f.needs)
	}
	s.backups = slices.Contains(names, "backup")

	w := newWorld(t, s)
	w.note("the theme is %s", th.name)
	w.pace.factor = scaled(random.Float64(), time.Second/2, 4*time.Second).Seconds()
	w.pace.rushOneIn = 1 + random.IntN(4)
	w.expected = kinds
	w.start(names...)
	w.main.onFork = append(w.main.onFork, w.delayPrograms)
	w.disturb(kinds, length)
	w.finish()
}

func randomSetup(random *rand.Rand, th theme) setup {
	from := func(values ...int) int { return values[random.IntN(len(values))] }
	roundTrip := scaled(random.Float64(), 50*time.Microsecond, 20*time.Millisecond)
	latency := scaled(random.Float64(), 50*time.Microsecond, 10*time.Millisecond)
	return setup{
		nodes: from(th.nodes...), varied: true,
		roundTrip: roundTrip, jitter: roundTrip / time.Duration(from(1, 4, 20)),
		distance: scaled(random.Float64(), time.Millisecond, 150*time.Millisecond), bandwidth: from(0, 125e6, 12e6),
		disk: aoftest.Speed{
			Latency: latency, Jitter: latency * 2 / time.Duration(from(1, 2, 10)), Depth: from(0, 1, 4, 32),
			OperationsPerSecond: from(0, 0, 3000, 500), BytesPerSecond: int64(from(0, 500e6, 125e6)),
		},
		small: random.IntN(4) > 0,
	}
}

// choose returns those that a variable names, or else those that byChance wants.
func choose[T any](
	t *testing.T, variable string, all []T, nameOf func(T) string, byChance func(name string) bool,
) (_ []T, named bool) {
	var chosen []T
	var names []string
	list := setting(variable, "")
	wanted := strings.Split(list, ",")
	for _, one := range all {
		names = append(names, nameOf(one))
		if (byChance(nameOf(one)) && list == "") || list == "all" || slices.Contains(wanted, nameOf(one)) {
			chosen = append(chosen, one)
		}
	}
	if !slices.Contains([]string{"", "all", "none"}, list) && len(chosen) != len(wanted) {
		option := "-" + strings.ToLower(strings.TrimPrefix(variable, "SIM_"))
		t.Fatalf("USAGE %s is %q, and not all, none, or some of %s", option, list, strings.Join(names, ","))
	}
	return chosen, list != ""
}

// start begins workloads. A producer of orders and the monitor of problems are always there.
func (w *world) start(names ...string) {
	w.orders = w.main.newLedger("orders")
	w.met = map[string]map[string]int{}
	for _, f := range faults {
		w.met[f.name] = map[string]int{}
	}
	for _, load := range workloads {
		for _, row := range w.met {
			row[load.name] = 0
		}
		if load.name == "produce" || slices.Contains(names, load.name) {
			w.note("WORKLOAD %s", load.name)
			w.lastDid[load.name] = time.Time{}
			load.start(w)
			w.main.appliedOnAll() // or the next one may ask a follower that lacks a topic
		}
	}
	w.awaitProgress()
	for _, s := range w.sites() {
		s.settled = s.highestIndex()
		s.watchProblems()
	}
}

// disturb makes faults for a time. Those of machines overlap. Beside them, an operator does one thing after another.
func (w *world) disturb(kinds []fault, length time.Duration) {
	end := time.Now().Add(length)
	var ofMachines, ofOperator []fault
	for _, f := range kinds {
		if f.traits&operated == 0 {
			ofMachines = append(ofMachines, f)
		} else {
			ofOperator = append(ofOperator, f)
		}
	}
	var tracks sync.WaitGroup
	tracks.Go(func() { w.disturbMachines(inRounds(ofMachines), end) })
	tracks.Go(func() {
		pauseMax := between(5*time.Second, 30*time.Second)
		for f := range inRounds(ofOperator) {
			if !sleepBefore(end, between(time.Second, pauseMax)) {
				return
			}
			w.inject(f, w.victim(), between(time.Second/2, faultMax))
		}
	})
	time.Sleep(length)
	tracks.Wait()
}

// disturbMachines often has a fault hit a node that still suffers from the last, or has just recovered.
func (w *world) disturbMachines(all iter.Seq[fault], end time.Time) {
	pauseMax := between(5*time.Second, time.Minute)
	var last *node
	var d time.Duration
	for f := range all {
		follows, pause := last != nil && oneIn(3), between(30*time.Millisecond, pauseMax)
		if follows {
			pause = rand.N(min(d+d/2, pauseMax))
		}
		if !sleepBefore(end, pause) {
			return
		}
		if !follows {
			last = w.victim()
		}
		d = between(20*time.Millisecond, faultMax)
		if !w.truce {
			w.inject(f, last, d)
		}
	}
}

// inRounds yields all faults in a random order, again and again. So even a short run has each of them.
func inRounds(kinds []fault) iter.Seq[fault] {
	return func(yield func(fault) bool) {
		for len(kinds) > 0 {
			for _, f := range shuffled(kinds) {
				if !yield(f) {
					return
				}
			}
		}
	}
}

// sleepBefore sleeps for d, and reports whether the end is still to come. It does not sleep beyond that.
func sleepBefore(end time.Time, d time.Duration) bool {
	time.Sleep(min(d, time.Until(end)))
	return time.Now().Before(end)
}

// delayPrograms lets some come back from a fork so late that the new history has passed their positions.
func (w *world) delayPrograms() {
	for _, p := range w.programs {
		if !p.steady && oneIn(3) {
			d := between(5*time.Second, faultMax)
			w.troubleFor(d)
			p.process.Freeze(d)
		}
	}
}

// victim is the leader about half of the time.
func (w *world) victim() *node {
	if leader := w.main.leader(); leader != nil && oneIn(3) {
		return leader
	}
	if w.centre != nil && oneIn(4) {
		return w.centre.members[0]
	}
	return pick(w.main.members...)
}

// inject makes a fault, and counts the workloads that it meets.
func (w *world) inject(f fault, n *node, d time.Duration) {
	if n.site != w.main && f.traits&anySite == 0 {
		n = pick(w.main.members...)
	}
	if f.traits&operated == 0 {
		n = w.awaitMoment(n)
		if w.truce || n.held || !slices.Contains(n.site.members, n) {
			return
		}
		w.troubleFor(d)
		time.AfterFunc(rand.N(unnoticedFor), func() { w.mayRush() })
	}
	w.note("FAULT %s %s for %v", f.name, n.name, d)
	w.made[f.name]++
	for load, at := range w.lastDid {
		if time.Since(at) < activeSince {
			w.met[f.name][load]++
		}
	}
	f.do(n, d)
}

// awaitMoment returns when a fault is likely to matter, and the node that it should hit. That is in the middle of a
// commit, or when a server has just logged something, such as an election, an install or a start.
func (w *world) awaitMoment(n *node) *node {
	if oneIn(4) {
		select {
		case n = <-w.logged:
		case <-time.After(3 * time.Second):
		}
	} else {
		if w.mayRush() {
			time.Sleep(w.writeTime() + rand.N(3*w.writeTime()))
		}
		n.awaitWrite(time.Second)
	}
	time.Sleep(rand.N(1 + w.roundTrip + 2*w.disk.Latency))
	return n
}

// troubleFor notes that a fault lasts so long from now.
func (w *world) troubleFor(d time.Duration) {
	if end := time.Now().Add(d); end.After(w.calmAt) {
		w.calmAt = end
	}
}

// calmly runs f when all faults of machines have ended, and lets none begin meanwhile.
func (w *world) calmly(f func()) {
	w.truce = true
	time.Sleep(max(time.Until(w.calmAt), 0) + 2*restartPause)
	f()
	w.truce = false
}

// finish demands progress of every workload, ends the writes, and has the checks made.
func (w *world) finish() {
	w.calmly(func() { w.note("the faults have ended") })
	w.troubleFor(0)
	w.awaitProgress()
	w.note("the writes end")
	w.writing = false
	time.Sleep(5 * time.Second)
	for _, s := range w.sites() {
		w.atEnd("the problems of "+s.prefix, s.checkNoProblems)
	}
	began := time.Now()
	w.await("the end", func() error {
		for _, c := range w.checks {
			if err := c.do(); err != nil {
				time.Sleep(min(time.Second+time.Since(began), 20*time.Second)) // each attempt reads all topics again
				return fmt.Errorf("%s: %w", c.what, err)
			}
		}
		return nil
	})
	for _, n := range w.main.members { // so that two runs of a seed are compared by their files too
		for _, path := range n.disk.Paths() {
			content, _ := n.disk.Get(path) // it is there
			w.note("%s has %s: %d bytes, checksum %08x", n.name, path, len(content), crc32.ChecksumIEEE(content))
		}
	}
}

func (w *world) awaitProgress() { w.awaitProgressOf(workloadNames()...) }

func (w *world) awaitProgressOf(names ...string) {
	since := time.Now()
	w.await("progress", func() (err error) {
		for _, name := range names {
			if at, started := w.lastDid[name]; started && at.Before(since) {
				err = errors.Join(err, fmt.Errorf("%s has made none", name))
			}
		}
		return err
	})
}
