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

	// drill has workloads that each run has, and faults that it goes through in a random order, beside the others.
	drill string
}

var anything = theme{name: "anything", nodes: []int{1, 1, 3}}

// Each rare path needs a fault of its own, so a run with a few faults reaches few of them. These themes go through
// many, and have three turns each.
var (
	catchingUp = theme{
		name: "catching up", nodes: []int{3, 3, 3, 3, 3, 5},
		work:   "compaction keys errands chores compressed outer-join counters",
		faults: "missed-change transfer checkpoint kill power",
		drill: "absence absence wipe damage damage last-copy last-copy lost-file sidecar overflow raft-state " +
			"behind-backup stalled-leader stalled-leader",
	}
	handOvers = theme{
		name: "hand-overs", nodes: []int{3},
		work:   "bursts claims errands linearizable devices counters",
		faults: "kill freeze busy transfer reset slow-disk",
		drill: "workers stranded-leader stranded-leader failed-transfer failed-transfer failed-transfer " +
			"failed-transfer brief-leader stalled-leader stalled-leader stalled-leader hung-disk kill cut-roll " +
			"bad-gateway frozen-member evicted-sessions evicted-sessions",
	}
	restores = theme{
		name: "restores", nodes: []int{1},
		work:   "retention keys bursts windows counters",
		faults: "rude-store full-store power-in-backup stop behind-backup",
		drill: "readers restore restore-if-empty harmed-store harmed-store rude-store power-in-backup " +
			"damage sidecar cut-roll cut-rewrite cut-rewrite erase frozen-member " +
			"stalled-leader stalled-leader stalled-leader",
	}
)

var streamProcessing = theme{
	name: "pipelines", nodes: []int{1, 1, 3},
	subject: "windows outer-join devices meters rankings",
	work:    "windows outer-join devices meters rankings keyed-rows compaction",
	faults: "kill power blackout stop transfer isolate clock full-disk slow-disk checkpoint restore overflow " +
		"crowded-pipelines",
}

// themes take turns from seed to seed.
var themes = []theme{
	anything, catchingUp, handOvers, restores,
	{
		name: "commits", nodes: []int{1, 1, 3},
		subject: "background bursts kafka-producer compressed",
		work:    "background bursts claims linearizable atomic patient counters",
		faults:  "kill power freeze blackout leader-late one-witness slow-disk full-disk eio reset checkpoint grow",
	},
	{
		name: "elections", nodes: []int{3, 3, 3, 5},
		subject: "claims linearizable errands counters",
		work:    "bursts background atomic errands patient",
		faults:  "power freeze busy transfer isolate cut split one-witness full-disk",
	},
	streamProcessing,
	{
		name: "fleets", nodes: []int{1, 1, 1, 3},
		subject: "fleet fleet gateway",
		work:    "background bursts patient claims",
		faults:  "freeze kill stop slow-disk reset transfer bad-gateway",
	},
	{
		name: "forks", nodes: []int{1, 1, 1, 3},
		subject: "keys edge readers",
		work:    "keys members patterns readers events keyed-events kafka-readers",
		faults:  "restore restore-if-empty restore-copy copy-back wrong-copy reset client-freeze",
	},
	{
		name: "groups", nodes: []int{1, 1, 1, 3},
		subject: "members rebalances",
		work:    "members rebalances patterns absent-groups kafka-readers bursts background compressed",
		faults:  "kill stop reset freeze transfer checkpoint grow client-kill client-freeze",
	},
	anything, catchingUp, handOvers, restores,
	{
		name: "queues and runners", nodes: []int{1, 1, 1, 3},
		subject: "workers leases errands chores chores push",
		work:    "workers leases chores pipeline keyed-rows schedule link-push link-pull compressed",
		faults:  "kill power stop reset transfer isolate checkpoint client-kill",
	},
	{
		name: "old data", nodes: []int{1, 1, 1, 1, 3},
		subject: "retention compaction",
		work:    "rereads members events keyed-events kafka-readers",
		faults:  "checkpoint erase kill reset slow-disk client-kill client-freeze",
	},
	catchingUp, handOvers, restores,
	{
		name: "backups", nodes: []int{1},
		subject: "backup",
		work:    "retention compaction keys bursts",
		faults:  "rude-store full-store power-in-backup harmed-store checkpoint erase stop",
	},
	streamProcessing,
	{
		name: "tiering", nodes: []int{1, 3, 3},
		subject: "tiering eviction",
		work:    "compressed kafka-producer backup retention windows",
		faults: "rude-bucket frozen-bucket harmed-bucket no-bucket cut-upload erase-tiers kill power freeze transfer " +
			"isolate full-disk clock year-ahead wipe absence damage grow move restore restore-if-empty copy-back " +
			"cut-claim wrong-bucket staging take-over",
	},
	{
		name: "tiering's drill", nodes: []int{1, 3},
		work:   "compressed",
		faults: "rude-bucket frozen-bucket harmed-bucket cut-upload kill transfer full-disk take-over",
		drill: "rude-bucket frozen-bucket harmed-bucket no-bucket cut-upload cut-upload cut-claim staging " +
			"erase-tiers erase-tiers restore-copy",
	},
	{
		name: "eviction's drill", nodes: []int{1, 3},
		work: "retention windows outer-join backup compressed",
		faults: "rude-bucket frozen-bucket no-bucket kill transfer full-disk client-freeze absence damage move " +
			"restore restore-copy cut-claim take-over",
		drill: "late-reader late-reader rude-bucket harmed-bucket lying-bucket cut-eviction cut-eviction " +
			"overtaken-read wrong-bucket staging erase-tiers wipe",
	},
}

// themeOf also checks the themes' names, of which a wrong one would only make runs weaker.
func themeOf(t *testing.T, seed uint64) theme {
	known := slices.Concat(workloadNames(), faultNames(0))
	for _, th := range themes {
		for name := range strings.FieldsSeq(th.subject + " " + th.work + " " + th.faults + " " + th.drill) {
			if !slices.Contains(known, name) {
				t.Fatalf("the theme %q names %s, which is neither a workload nor a fault", th.name, name)
			}
		}
	}
	return themes[(seed-1)%uint64(len(themes))]
}

// largeEvery is how many seeds have one large run. It shares no factor with the number of themes.
const largeEvery = 41

// runSize is how much a run has, beside its theme's subject.
type runSize struct {
	workloads, faults int
	healthy, length   time.Duration // before the faults, and with them
}

func sizeOf(r *rand.Rand, seed uint64, th theme) runSize {
	if seed%largeEvery == 0 {
		return runSize{workloads: 3 + r.IntN(5), faults: 5 + r.IntN(6), length: 2 * time.Minute}
	}
	if th.drill != "" {
		return runSize{workloads: r.IntN(2), faults: 1 + r.IntN(2), healthy: time.Second, length: 30 * time.Second}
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
