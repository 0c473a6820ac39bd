//go:build sim

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/netpoll"
	"ayder/test/testkit"
	"ayder/test/testkit/sim"
)

const (
	patience = 3 * time.Minute // after the last fault, for anything to get well
	stepMax  = 3 * patience    // for one attempt
)

// Nothing in a run is cancelled: processes are killed.
var ctx = context.Background()

// setup is what a world is made of. With only nodes set, nothing takes time, so a directed test can add exactly the
// delays that it is about.
type setup struct {
	nodes   int
	flags   []string // of every server
	backups bool     // two nodes of the cluster have a continuous backup
	tiered  bool     // the servers have a bucket for tiered topics
	evicts  bool     // the rules of the workload "tiering" have local limits
	routed  bool     // names that begin with "far." belong to the centre

	roundTrip time.Duration // between any two machines
	distance  time.Duration // that is added to a round trip to the centre
	jitter    time.Duration // by which bytes may take longer, each way
	bandwidth int           // bytes a second into each machine; 0: no limit
	disk      aoftest.Speed
	volume    int64 // of each node; 0: volumeBytes

	// fleetLimits gives the servers little more connections and memory for sessions than the fleet needs.
	fleetLimits bool

	// varied has the loops' turns take time, and gives each start of a server its own number of loops and shards.
	varied bool

	// mixedTimeouts gives some nodes longer ones. When such a node leads and is idle, the others miss its heartbeats.
	mixedTimeouts bool

	// small makes the writers' large messages a sixteenth of their size. Those take most of a run's CPU time.
	small bool

	// tiny gives the servers limits that a short run meets. It needs small.
	tiny bool
}

// world is one run. It needs no lock, because one goroutine runs at a time, until it blocks.
type world struct {
	*testing.T
	setup
	began time.Time

	main     *site // the cluster, or single server, that the run is about
	centre   *site // a single server elsewhere, for links; nil until one needs it
	programs []*program
	clients  map[clientKey]*client.Client
	places   int // that machines have had

	// What has gone wrong.
	expected   []fault           // all that the run may have
	made       map[string]int    // faults, by name
	calmAt     time.Time         // when the last fault of a machine ends
	operating  bool              // an operator's fault is under way
	operatedAt time.Time         // when the last has ended
	truce      bool              // no new one may begin
	logged     chan *node        // gets a node of the main site when its server logs, if somebody waits
	busied     chan *sim.Process // likewise, a program that has begun something

	skews       [2]time.Duration // the least and the greatest that any clock has had
	clockBackAt time.Time        // until when a clock that was set back by over a minute may be felt; zero: none was

	pipelineBytes   int64 // that a server which starts has for them; 0: as usual
	shortWriteOneIn int   // of a disk's durable writes; 0: none
	fewSessions     bool  // a server that starts has memory for a hundred

	// The load, and its model.
	writing   bool
	pace      pace
	messages  []*message
	orders    *ledger
	writers   []*writer
	flows     []*flow
	moveTopic func(time.Duration) // of the workload "moved"
	moved     *ledger             // likewise
	tiers     *tiering            // nil unless the world is tiered
	gateway   *gateway            // of the workload "gateway"
	checks    []check
	underLoad []check              // must pass after the faults, before the writes end
	lastDid   map[string]time.Time // by workload

	resumed map[string]bool // links, from the earliest offset, so their messages may arrive twice

	met map[string]map[string]int // how often a fault has come while a workload was active
}

// check must pass some time after the faults and the writes have ended. Earlier ones have passed when it is called.
type check struct {
	what string
	do   func() error
}

// newWorld starts the cluster, and returns when it has a leader. A process has room for one world.
func newWorld(t *testing.T, s setup) *world {
	w := &world{
		T: t, setup: s, began: time.Now(), writing: true, pace: pace{factor: 1, rushBegins: make(chan struct{})},
		made: map[string]int{}, lastDid: map[string]time.Time{}, clients: map[clientKey]*client.Client{},
		logged: make(chan *node), resumed: map[string]bool{}, busied: make(chan *sim.Process),
	}
	t.Cleanup(w.summarize)
	w.note("the world is %+v", s)
	if !s.varied {
		netpoll.SimTurn = func() time.Duration { return 0 }
	}
	if s.tiny {
		w.shrinkLimits()
	}
	if s.tiered {
		w.tiers = w.newTiering()
	}
	sim.Net.SetDelay(0, s.jitter)
	w.main = w.newSite("n", mainPort, s.nodes)
	return w
}

func (w *world) note(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.000000"), fmt.Sprintf(format, args...))
}

// found ends the run, from any goroutine. What would follow from a finding would only hide it.
func (w *world) found(format string, args ...any) {
	w.note("FINDING "+format, args...)
	w.summarize()
	os.Exit(1)
}

// must makes a finding of an error.
func (w *world) must(what string, err error) {
	if err != nil {
		w.found("%s: %v", what, err)
	}
}

// summarize prints the line that tools/simulate reads.
func (w *world) summarize() {
	line, err := json.Marshal(map[string]any{"Simulated": time.Since(w.began), "Met": w.met})
	testkit.Must(w, err)
	fmt.Printf("SUMMARY %s\n", line)
}

// await repeats a step until it succeeds. It is a finding if that takes longer than patience without a fault.
func (w *world) await(what string, step func() error) {
	process := sim.Current()
	for began := time.Now(); ; time.Sleep(min(50*time.Millisecond+time.Since(began)/4, 20*time.Second)) {
		guard := time.AfterFunc(stepMax, func() {
			if !process.Dead() {
				w.found("%s: a step has hung for %v", what, stepMax)
			}
		})
		err := step()
		guard.Stop()
		if err == nil {
			return
		}
		w.note("not yet: %s: %.400v", what, err)
		if min(time.Since(began), time.Since(w.calmAt)) > patience {
			w.found("%s: %v", what, err)
		}
	}
}

// within reports whether a condition comes true in a time.
func within(d time.Duration, condition func() bool) bool {
	for end := time.Now().Add(d); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// atEnd adds a check.
func (w *world) atEnd(what string, do func() error) { w.checks = append(w.checks, check{what, do}) }

// did notes that a workload has made progress.
func (w *world) did(workload string) {
	if _, started := w.lastDid[workload]; started {
		w.lastDid[workload] = time.Now()
	}
}

// had reports whether any of these faults has been made.
func (w *world) had(faults ...string) bool {
	for _, name := range faults {
		if w.made[name] > 0 {
			return true
		}
	}
	return false
}

// connect returns a client that tries the nodes in a random order.
func (w *world) connect(o client.Options, nodes ...*node) *client.Client {
	var addrs []string
	for _, i := range rand.Perm(len(nodes)) {
		addrs = append(addrs, nodes[i].addr())
	}
	o.Token = "dev"
	o.OnWarning = func(err error) { w.note("%s warns: %.300v", sim.Current().Machine, err) }
	c, err := client.New(strings.Join(addrs, ","), o)
	w.must("a new client", err)
	return c
}

// ownClient is connect, once for each process. Shared with a process that is killed, a client could wait for ever.
func (w *world) ownClient(name string, o client.Options, nodes ...*node) *client.Client {
	key := clientKey{sim.Current(), name}
	if w.clients[key] == nil {
		w.clients[key] = w.connect(o, nodes...)
	}
	return w.clients[key]
}

type clientKey struct {
	process *sim.Process
	name    string
}

// call makes a request that is safe to repeat, and decodes the answer into result unless that is nil.
func call(c *client.Client, method, target, body string, result any) error {
	q := client.Request{Method: method, Path: target, Body: []byte(body), Idempotent: true}
	if err := c.DoJSON(ctx, q, result); err != nil {
		return fmt.Errorf("%s %s: %w", method, target, err)
	}
	return nil
}

// firstError stops at the first step that fails.
func firstError(steps ...func() error) (err error) {
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i]()
	}
	return err
}

func pick[T any](from ...T) T { return from[rand.N(len(from))] }

func shuffled[T any](all []T) []T {
	all = slices.Clone(all)
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func oneIn(n int) bool { return rand.N(n) == 0 }

// between is uniform in its logarithm.
func between(least, most time.Duration) time.Duration { return scaled(rand.Float64(), least, most) }

func scaled(part float64, least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), part))
}

func setting(name, otherwise string) string { return cmp.Or(os.Getenv(name), otherwise) }
