//go:build sim

package simulation

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// theme is what a seed specialises in. A fault of the code shows only where certain workloads meet certain faults. A
// run with little else has those meet many times, and is cheap.
type theme struct {
	name         string
	nodes        []int  // of which the seed chooses one
	work, faults string // with spaces; empty: any
}

// themes take turns from seed to seed. In each, a workload or fault that it does not name still has a small chance.
var themes = []theme{
	{name: "anything", nodes: []int{1, 1, 1, 3, 3, 3, 3, 3, 3, 5}},
	{
		"commits",
		[]int{1, 1, 3},
		"background bursts kafka-producer claims linearizable atomic",
		"kill power freeze blackout leader-late one-witness slow-disk full-disk eio",
	},
	{
		"elections",
		[]int{3, 5},
		"bursts claims linearizable errands",
		"power freeze busy transfer isolate cut split one-witness full-disk",
	},
	{
		"forks",
		[]int{1, 1, 3},
		"keys edge members readers events keyed-events kafka-readers backup",
		"restore restore-if-empty restore-copy copy-back wrong-copy reset client-freeze",
	},
	{
		"catching up",
		[]int{3, 3, 3, 5},
		"compaction",
		"absence missed-change wipe damage last-copy transfer checkpoint",
	},
	{
		"old data",
		[]int{1, 1, 1, 3},
		"retention compaction rereads members events keyed-events",
		"checkpoint erase reset slow-disk client-kill client-freeze",
	},
}

// themeOf also checks the themes' names, of which a wrong one would only make runs weaker.
func themeOf(t *testing.T, seed uint64) theme {
	known := workloadNames()
	for _, f := range faults {
		known = append(known, f.name)
	}
	for _, th := range themes {
		for name := range strings.FieldsSeq(th.work + " " + th.faults) {
			if !slices.Contains(known, name) {
				t.Fatalf("the theme %q names %s, which is neither a workload nor a fault", th.name, name)
			}
		}
	}
	return themes[(seed-1)%uint64(len(themes))]
}

// chooser decides whether a run has a workload or a fault. The chances are in percent: of those in the list, of the
// others, and of all if the list is empty.
func chooser(r *rand.Rand, list string, listed, others, unthemed int) func(name string) bool {
	return func(name string) bool {
		throw := r.IntN(100)
		switch {
		case list == "":
			return throw < unthemed
		case slices.Contains(strings.Fields(list), name):
			return throw < listed
		default:
			return throw < others
		}
	}
}
