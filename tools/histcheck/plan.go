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
	faultMove    faultKind = "transfer" // leadership is given to a node by POST /ha/transfer
	faultOutrun  faultKind = "outrun"   // SIGKILL, and the others write and reclaim so much that it needs an install

	// faultUpgrade comes once for each node, with -upgrade-from: SIGTERM, then started again with the new program.
	faultUpgrade faultKind = "upgrade"
)

var allFaults = []faultKind{faultKill, faultKillAll, faultPause, faultStop, faultMove, faultOutrun}

// step is one fault of a plan.
type step struct {
	at       time.Duration // from the beginning of the run
	hold     time.Duration
	kind     faultKind
	atLeader bool   // it hits the node that leads when the time comes
	pick     uint64 // otherwise, this decides which
}

// newPlan follows from the seed alone. A fault is injected, held and undone, followed by a quiet period.
func newPlan(seed uint64, kinds []faultKind, length time.Duration) (steps []step) {
	random := rand.New(rand.NewPCG(seed, 1))
	for at := warmUp; len(kinds) > 0; {
		at += between(random, quietMin, quietMax)
		s := step{
			at: at, hold: between(random, holdMin, holdMax), kind: kinds[random.IntN(len(kinds))],
			atLeader: random.IntN(3) == 0, pick: random.Uint64(),
		}
		at += s.hold
		if at >= length {
			break
		}
		steps = append(steps, s)
	}
	return steps
}

// withUpgrades adds the upgrade of each node. The last third of the run is left to the upgraded cluster.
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

// parseFaults reads a list of faults, "all" or "none".
func parseFaults(text string) (wanted []faultKind, _ error) {
	switch text {
	case "none":
		return nil, nil
	case "all":
		return allFaults, nil
	}
	for word := range strings.SplitSeq(text, ",") {
		k := faultKind(strings.TrimSpace(word))
		if !slices.Contains(allFaults, k) {
			return nil, fmt.Errorf("unknown fault %q: want all, none or a list of %v", k, allFaults)
		}
		wanted = append(wanted, k)
	}
	return wanted, nil
}
