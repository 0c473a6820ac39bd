package integration

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

var linkSeed = flag.Uint64("link-seed", 1, "chooses the faults of TestLinksThroughFaults")

// linkTrial numbers the messages of a source, and follows the destination.
type linkTrial struct {
	*linkRig
	random *rand.Rand
	batch  int

	laneOf  []int   // by number: the partition of the source, which for a clone is -1
	history [][]int // the numbers that the source has had, by partition and offset
	floors  map[int]int
	shifts  map[int]int // what a move of the source has taken off its offsets
	wiped   bool        // the source is, and the link has not been resumed yet
	excused uint64      // of the link's losses, those of an earlier source

	read    []uint64 // offsets in the destination
	arrived map[int]bool
	last    map[int][2]int // by lane: the number, and the partition of the destination
	stops   int
}

// Every message arrives once and in order, or is counted as lost. The link finds its way after every restore, and
// stops only when the source of a pull is wiped.
func TestLinksThroughFaults(t *testing.T) {
	testkit.Slow(t)
	for i, name := range []string{"push", "pull", "push between clusters", "pull between clusters"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := &linkTrial{linkRig: startLinkRig(t, []string{pushLink, pullLink}[i%2], 1+i/2*2)}
			t.Logf("-link-seed=%d", *linkSeed)
			x.random, x.line.random = rand.New(rand.NewPCG(*linkSeed, uint64(i))), rand.New(rand.NewPCG(*linkSeed, 9))
			x.batch, x.laneOf = testkit.BriefOrLong(200, 2000), []int{0}
			x.line.faulty.Store(true)
			x.newSource()
			x.newDestination()
			x.define("")
			x.awaitCopied()
			faults := []func(){
				func() { x.kill(x.source) }, func() { x.kill(x.destination) },
				x.growSource, x.growDestination, x.overtake,
			}
			if x.edge.cluster == nil || testkit.Long() {
				faults = append(faults, x.restoreSource, x.restoreDestination, x.wipeSource, x.wipeDestination, x.move)
			}
			if name == "push" {
				faults = append(faults, x.clone)
			}
			done := 0
			for ; len(x.laneOf) <= testkit.BriefOrLong(1, 250_000); done += len(faults) {
				for _, n := range x.random.Perm(len(faults)) {
					x.produce()
					faults[n]()
				}
			}
			x.awaitCopied()
			x.line.mu.Lock()
			defer x.line.mu.Unlock()
			t.Logf("%d messages, %d faults of servers, %d stops; of the line: %v",
				len(x.laneOf)-1, done, x.stops, x.line.faults)
		})
	}
}

func (x *linkTrial) newSource() {
	x.source.createTopic("from", 2)
	x.history = make([][]int, 2)
	x.floors = map[int]int{}
	x.shifts = map[int]int{}
}

func (x *linkTrial) newDestination() {
	x.read = make([]uint64, 1+x.random.IntN(3))
	x.destination.createTopic("to", len(x.read))
	x.reread()
}

func (x *linkTrial) reread() {
	clear(x.read)
	x.arrived, x.last = map[int]bool{0: true}, map[int][2]int{}
}

func (x *linkTrial) produceOn(s *linkSite, lane int) (numbers []int) {
	var lines strings.Builder
	for range 1 + x.random.IntN(x.batch) {
		times := []string{"", `,"ts_ms":1`, `,"ts_ms":1700000000000`, `,"ts_ms":4000000000000`}
		fmt.Fprintf(&lines, `{"value":%d%s}`+"\n", len(x.laneOf), times[x.random.IntN(len(times))])
		numbers, x.laneOf = append(numbers, len(x.laneOf)), append(x.laneOf, lane)
	}
	const target = "/broker/topics/from/produce-ndjson?envelope=1&partition=%d&idempotency_key=%d"
	s.must("POST", fmt.Sprintf(target, max(lane, 0), len(x.laneOf)), lines.String())
	return numbers
}

func (x *linkTrial) produce() {
	for range testkit.BriefOrLong(3, 6) {
		p := x.random.IntN(len(x.history))
		x.history[p] = append(x.history[p], x.produceOn(x.source, p)...)
		time.Sleep(time.Duration(x.random.IntN(10)) * time.Millisecond) // so that faults meet the link at any point
	}
}

// follow reads what is new at the destination.
func (x *linkTrial) follow() {
	for p := range x.read {
		for more := true; more; {
			var page struct{ Messages []struct{ Value string } }
			target := fmt.Sprintf("/broker/consume/to/g/%d?consistency=leader&limit=1000&offset=%d", p, x.read[p])
			testkit.Must(x.t, x.destination.must("GET", target, "").JSON(&page))
			for _, m := range page.Messages {
				n, _ := strconv.Atoi(m.Value)
				last, lane := x.last[x.laneOf[n]], x.laneOf[n]
				if x.arrived[n] || (last[0] > 0 && (n < last[0] || p != last[1])) {
					x.t.Fatalf("message %q is in partition %d after %v; twice: %v", m.Value, p, last, x.arrived[n])
				}
				x.arrived[n], x.last[lane] = true, [2]int{n, p}
			}
			x.read[p], more = x.read[p]+uint64(len(page.Messages)), len(page.Messages) > 0
		}
	}
}

func (x *linkTrial) missing(numbers []int) uint64 {
	return uint64(len(slices.DeleteFunc(slices.Clone(numbers), func(n int) bool { return x.arrived[n] })))
}

// resume is the operator of a link that has diverged. The call fails if the line does, and is then made again.
func (x *linkTrial) resume(edge *linkSite) {
	if st := edge.status(); st.State == "diverged" && !x.wiped {
		x.t.Fatalf("the link has stopped: %+v", st)
	} else if st.State == "diverged" && edge.ask("POST", linkPath+"/resume", `{"offset":0}`).Status == 200 {
		x.stops++
	}
}

// awaitCopied waits until exactly those messages are missing that the link counts as lost.
func (x *linkTrial) awaitCopied() {
	x.t.Helper()
	if !testkit.Within(testkit.HangGuard, func() bool {
		x.resume(x.edge)
		x.follow()
		st := x.edge.status()
		return st.State == "running" && st.Lag == 0 && x.missing(slices.Concat(x.history...))+x.excused == st.Lost
	}) {
		x.t.Fatalf("%d missing, %d excused: %+v", x.missing(slices.Concat(x.history...)), x.excused, x.edge.status())
	}
	x.wiped = false
}

func (x *linkTrial) kill(s *linkSite) {
	if s.cluster == nil {
		s.reboot(func(_ int, left *aoftest.MemFS) *aoftest.MemFS { return left })
		return
	}
	leader := s.cluster.Leader()
	s.cluster.Crash(leader)
	x.produce()
	s.cluster.Start(leader)
	s.cluster.Lead(s.cluster.Follower())
}

func (x *linkTrial) growSource() {
	x.history = append(x.history, nil)
	x.source.must("POST", "/broker/topics/from/partitions", fmt.Sprintf(`{"partitions":%d}`, len(x.history)))
}

func (x *linkTrial) growDestination() {
	x.read = append(x.read, 0)
	x.destination.must("POST", "/broker/topics/to/partitions", fmt.Sprintf(`{"partitions":%d}`, len(x.read)))
}

// overtake deletes most of a partition during an outage.
func (x *linkTrial) overtake() {
	x.line.down.Store(true)
	x.produce()
	p := x.random.IntN(len(x.history))
	x.floors[p] = max(len(x.history[p])-10, 0)
	x.source.must("POST", "/broker/delete-before",
		fmt.Sprintf(`{"topic":"from","partition":%d,"before_offset":%d}`, p, x.floors[p]-x.shifts[p]))
	x.line.down.Store(false)
}

// move takes the centre's topic away and back, so that the link's name for it leads to the copy of a copy.
func (x *linkTrial) move() {
	topic, addr := "to", x.centre.machines[0].Addr
	if x.source == x.centre {
		topic, x.shifts = "from", maps.Clone(x.floors)
	}
	x.offline(func() {
		for _, names := range [][2]string{{topic, "away"}, {"away", topic}} {
			clitest.Must(x.t, addr, "", "topic", "move", names[0], names[1])
			x.centre.must("DELETE", "/broker/topics/"+names[0], "")
		}
	})
}

// fork gives every partition new messages, so that its length does not tell the histories apart.
func (x *linkTrial) fork() {
	for p := range x.history {
		x.history[p] = append(x.history[p], x.produceOn(x.source, p)...)
	}
	x.produce()
}

func (x *linkTrial) restoreSource() {
	disks, history := x.source.backup(), slices.Clone(x.history)
	x.produce()
	if x.random.IntN(3) > 0 {
		x.awaitCopied()
	}
	x.offline(func() {
		x.source.restore(disks)
		x.history = history
		x.fork()
	})
	x.awaitCopied()
}

func (x *linkTrial) restoreDestination() {
	disks := x.destination.backup()
	x.produce()
	x.awaitCopied()
	x.destination.restore(disks)
	x.reread()
}

func (x *linkTrial) wipeSource() {
	x.awaitCopied()
	x.offline(func() {
		x.source.wipe()
		x.newSource()
		x.fork()
		x.define("")
	})
	x.excused = 0
	if x.wiped = x.source == x.centre; x.wiped {
		x.excused = x.await("diverged").Lost
	}
	x.awaitCopied()
}

func (x *linkTrial) wipeDestination() {
	x.awaitCopied()
	x.offline(func() {
		x.destination.wipe()
		x.newDestination()
		x.define("")
	})
	x.excused = 0
	if x.destination == x.edge { // the link is new, and owes nothing that was deleted before
		for p, floor := range x.floors {
			clear(x.history[p][:floor])
		}
	}
	x.awaitCopied()
}

// clone has two edges send the same backlog, and then each its own messages.
func (x *linkTrial) clone() {
	twin := &linkSite{t: x.t, machines: []*servertest.Server{servertest.New(x.t, x.edge.machines[0].Options)}}
	x.offline(func() {
		x.produce()
		twin.restore(x.edge.backup())
	})
	if x.random.IntN(2) == 0 { // or else they find the fork while some of the backlog has yet to arrive
		x.awaitCopied()
	}
	var own []int
	x.offline(func() {
		x.fork()
		own = x.produceOn(twin, -1)
	})
	testkit.Eventually(x.t, "the clone's messages", func() bool {
		x.resume(twin)
		x.follow()
		return x.missing(own) == 0
	})
	testkit.Must(x.t, twin.machines[0].Kill())
	x.awaitCopied()
}
