//go:build sim

package simulation

import (
	"cmp"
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

	// recoveryMax is for the timeouts by which clients and nodes notice what a fault has broken.
	recoveryMax = 45 * time.Second

	// unnoticedFor is about how long a leader takes requests after it has been cut off.
	unnoticedFor = 250 * time.Millisecond
)

// TestRandom is swarm testing: the seed chooses a world, a few workloads and a few faults. That finds more than all at
// once, because most faults keep others from having an effect, and it is many times cheaper.
func TestRandom(t *testing.T) {
	// These choices have a generator of their own, so that a change of the code leaves them as they are.
	random := rand.New(rand.NewPCG(sim.Seed, 0))
	th := themeOf(t, sim.Seed)
	size := sizeOf(random, sim.Seed, th)
	s := randomSetup(random, th)
	nodes, err := strconv.Atoi(setting("SIM_NODES", "0"))
	testkit.Must(t, err)
	length, err := time.ParseDuration(setting("SIM_FOR", "0"))
	testkit.Must(t, err)
	s.nodes, size.length = cmp.Or(nodes, s.nodes), cmp.Or(length, size.length)

	names := sample(random, workloadNames()[1:], th.work, size.workloads) // the first always runs
	names = slices.Concat(names, sample(random, strings.Fields(th.subject), "", 1), strings.Fields(th.drill))
	names = choose(t, "SIM_WORK", workloadNames(), names)
	chosen := choose(t, "SIM_FAULTS", faultNames(nodes), sample(random, faultNames(s.nodes), th.faults, size.faults))
	kinds, drill := faultsNamed(chosen, s.nodes), faultsNamed(strings.Fields(th.drill), s.nodes)
	if setting("SIM_FAULTS", "") != "" || length > 0 || sim.Seed%largeEvery == 0 {
		drill = nil
	}
	s.fleetLimits = drill == nil && fitsFleetLimits(names, chosen)
	for _, f := range slices.Concat(kinds, drill) {
		names = append(names, f.needs)
		if f.traits&bulky != 0 {
			s.tiny, s.small = true, true
		}
	}
	if s.evicts = slices.Contains(names, "eviction"); s.evicts {
		names = append(names, "tiering")
	}
	s.backups, s.tiered = slices.Contains(names, "backup"), slices.Contains(names, "tiering")

	w := newWorld(t, s)
	w.note("the theme is %s, and the size %+v", th.name, size)
	w.pace.factor = scaled(random.Float64(), time.Second/2, 3*time.Second).Seconds()
	if drill != nil { // It takes minutes, and most of its CPU time would go into the load.
		w.pace.factor *= 5
	}
	w.pace.rushOneIn = 1 + random.IntN(4)
	w.expected = slices.Concat(kinds, drill)
	w.watchRequests()
	w.start(names...)
	w.main.onFork = append(w.main.onFork, w.delayPrograms)
	time.Sleep(size.healthy)
	if drill == nil {
		w.disturb(kinds, size.length)
	} else {
		w.drill(drill, kinds)
	}
	w.finish()
	w.checkBaseline()
}

func randomSetup(random *rand.Rand, th theme) setup {
	from := func(values ...int) int { return values[random.IntN(len(values))] }
	roundTrip := scaled(random.Float64(), 50*time.Microsecond, 20*time.Millisecond)
	latency := scaled(random.Float64(), 50*time.Microsecond, 10*time.Millisecond)
	tiny := th.drill != "" || random.IntN(2) == 0
	return setup{
		nodes: from(th.nodes...), varied: true,
		roundTrip: roundTrip, jitter: roundTrip / time.Duration(from(1, 4, 20)),
		distance: scaled(random.Float64(), time.Millisecond, 150*time.Millisecond), bandwidth: from(0, 125e6, 12e6),
		disk: aoftest.Speed{
			Latency: latency, Jitter: latency * 2 / time.Duration(from(1, 2, 10)), Depth: from(0, 1, 4, 32),
			OperationsPerSecond: from(0, 0, 3000, 500), BytesPerSecond: int64(from(0, 500e6, 125e6)),
		},
		tiny: tiny, small: tiny || random.IntN(4) > 0, mixedTimeouts: random.IntN(4) == 0,
	}
}

// choose returns those that a variable names, or else those that the seed has chosen.
func choose(t *testing.T, variable string, all, byChance []string) []string {
	list := setting(variable, "")
	if chosen, is := map[string][]string{"": byChance, "all": all, "none": nil}[list]; is {
		return chosen
	}
	wanted := strings.Split(list, ",")
	if slices.ContainsFunc(wanted, func(name string) bool { return !slices.Contains(all, name) }) {
		option := "-" + strings.ToLower(strings.TrimPrefix(variable, "SIM_"))
		t.Fatalf("USAGE %s is %q, and not all, none, or some of %s", option, list, strings.Join(all, ","))
	}
	return wanted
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
			w.launch(load)
			w.main.appliedOnAll() // or the next one may ask a follower that lacks a topic
		}
	}
	w.awaitProgress()
	for _, s := range w.sites() {
		s.settled = s.highestIndex()
		s.watchProblems()
	}
}

func (w *world) launch(load workload) {
	w.note("WORKLOAD %s", load.name)
	w.lastDid[load.name] = time.Time{}
	load.start(w)
}

// disturb makes faults for a time. Those of machines overlap. Beside them, an operator does one thing after another.
func (w *world) disturb(kinds []fault, length time.Duration) {
	end := time.Now().Add(length)
	ofMachines, ofOperator := byCause(kinds)
	var tracks sync.WaitGroup
	tracks.Go(func() { w.disturbMachines(inRounds(ofMachines), end) })
	tracks.Go(func() {
		pauseMax := between(length/8, length/2)
		for f := range inRounds(ofOperator) {
			if !sleepBefore(end, between(time.Second, pauseMax)) {
				return
			}
			w.operate(f, between(time.Second/2, longestFault(length)))
		}
	})
	time.Sleep(length)
	tracks.Wait()
}

func byCause(kinds []fault) (ofMachines, ofOperator []fault) {
	for _, f := range kinds {
		if f.traits&operated == 0 {
			ofMachines = append(ofMachines, f)
		} else {
			ofOperator = append(ofOperator, f)
		}
	}
	return ofMachines, ofOperator
}

func (w *world) operate(f fault, d time.Duration) {
	w.operating = true
	w.inject(f, w.victim(), d)
	w.operating, w.operatedAt = false, time.Now()
}

// drill makes its faults one after the other, and those of an operator among the others. A third meet one of the rest.
func (w *world) drill(all, others []fault) {
	others, ofOperator := byCause(others)
	for _, f := range shuffled(slices.Concat(all, ofOperator)) {
		w.beside(func() {
			if len(others) > 0 && oneIn(3) {
				time.Sleep(rand.N(lateBy))
				w.inject(pick(others...), w.victim(), between(20*time.Millisecond, lateBy))
			}
		}, func() { w.operate(f, between(2*time.Second, 8*time.Second)) })
		time.Sleep(max(time.Until(w.calmAt), 0) + rand.N(2*restartPause))
	}
}

// disturbMachines often has a fault hit a node that still suffers from the last, or has just recovered.
func (w *world) disturbMachines(all iter.Seq[fault], end time.Time) {
	length := time.Until(end)
	pauseMax := between(length/8, length/2)
	var last *node
	var d time.Duration
	for f := range all {
		follows, pause := last != nil && oneIn(3), between(100*time.Millisecond, pauseMax)
		if follows {
			pause = rand.N(min(d+d/2, pauseMax))
		}
		if !sleepBefore(end, pause) {
			return
		}
		if !follows {
			last = w.victim()
		}
		d = between(20*time.Millisecond, longestFault(length))
		if !w.truce {
			w.inject(f, last, d)
		}
	}
}

// longestFault seldom lets one fault take up a short run, in which the others would then meet nothing.
func longestFault(length time.Duration) time.Duration {
	if oneIn(4) {
		return faultMax
	}
	return min(length/3, faultMax)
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
		if f.traits&unfelt == 0 || w.evicts {
			w.troubleFor(d)
		}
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

// troubleEnd is when the last fault of any kind has ended, or will end.
func (w *world) troubleEnd() time.Time {
	if w.operating {
		return time.Now()
	}
	return latest(w.calmAt, w.operatedAt)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// healthySince reports whether no fault, nor the recovery from one, can have been felt since then.
func (w *world) healthySince(t time.Time) bool {
	return w.varied && t.Sub(w.troubleEnd()) > recoveryMax && !w.had("other-timeouts") && !w.tiers.mayFailReads()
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
	if len(w.made) > 0 {
		w.troubleFor(0)
	}
	w.awaitProgress()
	for _, c := range w.underLoad {
		w.await(c.what, c.do)
	}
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
	if setting("SIM_DUMP", "") != "" {
		w.noteFiles()
	}
}

// noteFiles lets two runs of a seed be compared by their files too.
func (w *world) noteFiles() {
	for _, n := range w.main.members {
		for _, path := range n.disk.Paths() {
			content, _ := n.disk.Get(path) // it is there
			w.note("%s has %s: %d bytes, checksum %08x", n.name, path, len(content), crc32.ChecksumIEEE(content))
		}
	}
}

// rush ends the programs' rests, unless the run has no rushes.
func (w *world) rush() {
	for began := w.pace.rushOneIn == 0; !began; {
		began = w.mayRush()
	}
}

func (w *world) awaitProgress() { w.awaitProgressOf(workloadNames()...) }

func (w *world) awaitProgressOf(names ...string) {
	since := time.Now()
	w.await("progress", func() (err error) {
		if time.Since(since) > faultMax { // At a drill's pace, a program may rest for minutes.
			w.rush()
		}
		for _, name := range names {
			if at, started := w.lastDid[name]; started && at.Before(since) {
				err = errors.Join(err, fmt.Errorf("%s has made none", name))
			}
		}
		return err
	})
}
