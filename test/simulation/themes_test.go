//go:build sim

package simulation

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// theme is what a seed specialises in. A fault of the code shows only where certain workloads meet certain faults. A
// run with little else has those meet many times, and is cheap.
type theme struct {
	name  string
	nodes []int // of which the seed chooses one

	// These are lists with spaces. A run has one workload of subject, and some of work and faults; empty: any.
	subject, work, faults string
}

var anything = theme{name: "anything", nodes: []int{1, 1, 3}}

// themes take turns from seed to seed.
var themes = []theme{
	anything,
	{
		"commits",
		[]int{1, 1, 3},
		"background bursts kafka-producer compressed",
		"background bursts claims linearizable atomic patient",
		"kill power freeze blackout leader-late one-witness slow-disk full-disk eio reset checkpoint grow",
	},
	{
		"elections",
		[]int{3, 3, 3, 5},
		"claims linearizable errands",
		"bursts background atomic errands patient",
		"power freeze busy transfer isolate cut split one-witness full-disk",
	},
	{
		"fleets",
		[]int{1, 1, 1, 3},
		"fleet fleet gateway",
		"background bursts patient claims",
		"freeze kill stop slow-disk reset transfer bad-gateway",
	},
	{
		"forks",
		[]int{1, 1, 1, 3},
		"keys edge readers",
		"keys members patterns readers events keyed-events kafka-readers",
		"restore restore-if-empty restore-copy copy-back wrong-copy reset client-freeze",
	},
	{
		"groups",
		[]int{1, 1, 1, 3},
		"members rebalances",
		"members rebalances patterns kafka-readers bursts background compressed",
		"kill stop reset freeze transfer checkpoint grow client-kill client-freeze",
	},
	anything,
	{
		"catching up",
		[]int{3, 3, 3, 3, 3, 5},
		"",
		"compaction keys errands background compressed",
		"absence missed-change wipe damage last-copy transfer checkpoint",
	},
	{
		"queues and runners",
		[]int{1, 1, 1, 3},
		"workers leases errands push",
		"workers leases pipeline schedule link-push link-pull compressed",
		"kill power stop reset transfer isolate checkpoint client-kill",
	},
	{
		"old data",
		[]int{1, 1, 1, 1, 3},
		"retention compaction",
		"rereads members events keyed-events kafka-readers",
		"checkpoint erase kill reset slow-disk client-kill client-freeze",
	},
	{
		"backups",
		[]int{1},
		"backup",
		"retention compaction keys bursts",
		"rude-store full-store power-in-backup harmed-store checkpoint erase stop",
	},
}

// themeOf also checks the themes' names, of which a wrong one would only make runs weaker.
func themeOf(t *testing.T, seed uint64) theme {
	known := slices.Concat(workloadNames(), faultNames(0))
	for _, th := range themes {
		for name := range strings.FieldsSeq(th.subject + " " + th.work + " " + th.faults) {
			if !slices.Contains(known, name) {
				t.Fatalf("the theme %q names %s, which is neither a workload nor a fault", th.name, name)
			}
		}
	}
	return themes[(seed-1)%uint64(len(themes))]
}

// largeEvery is how many seeds have one large run. It shares no factor with the number of themes.
const largeEvery = 40

// runSize is how much a run has, beside its theme's subject.
type runSize struct {
	workloads, faults int
	healthy, length   time.Duration // before the faults, and with them
}

func sizeOf(r *rand.Rand, seed uint64) runSize {
	if seed%largeEvery == 0 {
		return runSize{workloads: 3 + r.IntN(5), faults: 5 + r.IntN(6), length: 2 * time.Minute}
	}
	return runSize{
		workloads: 1 + r.IntN(2), faults: 1 + r.IntN(3),
		healthy: scaled(r.Float64(), time.Second, 15*time.Second),
		length:  scaled(r.Float64(), 9*time.Second, 30*time.Second),
	}
}

// sample draws up to n of all. Nine in ten come from a list, while that has any left.
func sample(r *rand.Rand, all []string, list string, n int) (drawn []string) {
	left, listed := slices.Clone(all), strings.Fields(list)
	for range min(n, len(all)) {
		r.Shuffle(len(left), func(i, j int) { left[i], left[j] = left[j], left[i] })
		i := slices.IndexFunc(left, func(name string) bool { return slices.Contains(listed, name) })
		if i < 0 || r.IntN(10) == 0 {
			i = 0
		}
		drawn = append(drawn, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return drawn
}
