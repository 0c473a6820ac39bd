package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// faultKind is one kind of fault.
type faultKind string

const (
	faultKill    faultKind = "kill"     // SIGKILL, started again when the fault is taken back
	faultKillAll faultKind = "kill-all" // SIGKILL to all nodes, started again at once
	faultPause   faultKind = "pause"    // SIGSTOP, then SIGCONT
	faultStop    faultKind = "restart"  // SIGTERM, which must end it, then started again
	faultSlow    faultKind = "slow"     // a disk that takes few writes a second
	faultMove    faultKind = "transfer" // leadership is given to a node by POST /ha/transfer
	faultOutrun  faultKind = "outrun"   // SIGKILL, and the others write and reclaim so much that it needs an install
	faultRot     faultKind = "rot"      // SIGKILL to one node or more, and a bit flips in an old segment of each
	faultRotTail faultKind = "rot-tail" // SIGKILL, and a bit flips in what the node will replay
	faultWipe    faultKind = "wipe"     // the node loses its directory, and is removed, added and promoted

	// faultLose comes at the end of others: a minority is gone until the rest has accepted writes (liveness.go).
	faultLose faultKind = "lose"

	// faultUpgrade comes once for each node, with -upgrade-from: SIGTERM, then started again with the new program.
	faultUpgrade faultKind = "upgrade"

	faultSplit  faultKind = "split"   // one node or more cut off from the rest, both ways
	faultMute   faultKind = "mute"    // one node is not heard by the others, but hears them
	faultDeaf   faultKind = "deaf"    // the other way round
	faultOneWay faultKind = "one-way" // nothing gets from one node to another
	faultBridge faultKind = "bridge"  // two halves that only one node sees both of
)

// The tracks. What occurs twice is twice as likely.
var (
	processFaults = []faultKind{
		faultKill, faultKill, faultPause, faultPause, faultStop, faultSlow, faultMove, faultKillAll,
		faultOutrun, faultOutrun, faultRot, faultRotTail, faultWipe,
	}
	networkFaults = []faultKind{faultSplit, faultSplit, faultMute, faultDeaf, faultOneWay, faultBridge}

	allFaults = slices.Concat(processFaults, networkFaults, []faultKind{faultLose})
)

// target says which node a fault is about.
type target uint8

const (
	targetLeader   target = iota // the one that leads when the time comes
	targetFollower               // one that does not
	targetAny
	targetCount
)

// step is one fault of a plan.
type step struct {
	at     time.Duration // from the beginning of the run
	hold   time.Duration
	kind   faultKind
	target target
	pick   uint64 // decides what is open when the time comes: which follower, which others
}

// random makes the choices of a step. stream distinguishes those that have nothing to do with each other.
func (s step) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(s.pick, stream)) }

// newTrack plans one track until the end. stream distinguishes the tracks of one seed. Without kinds there are no
// faults.
//
// The seed alone determines the plan; the leader is looked up when a step runs. Two tracks run concurrently, one for
// processes and disks and one for the network, each with one fault at a time, so a node may be killed while another is
// cut off. A fault is injected, held and undone, followed by a quiet period.
func newTrack(seed, stream uint64, kinds []faultKind, length time.Duration) (steps []step) {
	random := rand.New(rand.NewPCG(seed, stream))
	if len(kinds) == 0 {
		return nil
	}
	at := warmUp
	for {
		at += between(random, quietMin, quietMax)
		s := step{
			at: at, hold: between(random, holdMin, holdMax), kind: kinds[random.IntN(len(kinds))],
			target: target(random.IntN(int(targetCount))), pick: random.Uint64(),
		}
		at += s.hold
		if at >= length {
			return steps
		}
		steps = append(steps, s)
	}
}

// withUpgrades adds the upgrade of each node to the track of the processes. The last third of the run is left to the
// upgraded cluster.
func withUpgrades(steps []step, nodes int, length time.Duration) []step {
	for node := range nodes {
		at := length * 2 / 3 * time.Duration(node+1) / time.Duration(nodes)
		steps = append(steps, step{at: at, hold: holdMin, kind: faultUpgrade, pick: uint64(node)})
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return steps
}

func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(random.Int64N(int64(high-low)+1))
}

// choose picks the faults that are wanted from a track's.
func choose(all []faultKind, wanted map[faultKind]bool) (kinds []faultKind) {
	for _, k := range all {
		if wanted[k] {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// parseFaults reads a list of faults, "all" or "none".
func parseFaults(text string) (map[faultKind]bool, error) {
	wanted := make(map[faultKind]bool)
	switch text {
	case "none":
		return wanted, nil
	case "all":
		for _, k := range allFaults {
			wanted[k] = true
		}
		return wanted, nil
	}
	for _, word := range strings.Split(text, ",") {
		k := faultKind(strings.TrimSpace(word))
		if !slices.Contains(allFaults, k) {
			return nil, fmt.Errorf("unknown fault %q: want all, none or a list of %s", k, names(allFaults))
		}
		wanted[k] = true
	}
	return wanted, nil
}

// names lists each kind once.
func names(kinds []faultKind) string {
	var list []string
	seen := make(map[faultKind]bool)
	for _, k := range kinds {
		if !seen[k] {
			seen[k] = true
			list = append(list, string(k))
		}
	}
	return strings.Join(list, " ")
}

// link is a direction between two nodes.
type link struct{ from, to int }

// cut returns the directions that a network fault closes, for a node and the number of nodes.
func (s step) cut(node, count int) (links []link) {
	random := s.random(1)
	others := without(random.Perm(count), node)
	switch s.kind {
	case faultMute:
		return across([]int{node}, others, true, false)
	case faultDeaf:
		return across([]int{node}, others, false, true)
	case faultOneWay:
		return []link{{node, others[0]}}
	case faultBridge: // the first of the others sees both halves
		half := (count - 1) / 2
		return across(append([]int{node}, others[1:half]...), others[max(half, 1):], true, true)
	}
	side := 1 + random.IntN(count/2) // how many are with the node, itself included: never all
	return across(append([]int{node}, others[:side-1]...), others[side-1:], true, true)
}

func without[T comparable](list []T, x T) (rest []T) {
	for _, v := range list {
		if v != x {
			rest = append(rest, v)
		}
	}
	return rest
}

// across are the links from a to b, and back, as wanted.
func across(a, b []int, there, back bool) (links []link) {
	for _, x := range a {
		for _, y := range b {
			if there {
				links = append(links, link{x, y})
			}
			if back {
				links = append(links, link{y, x})
			}
		}
	}
	return links
}
