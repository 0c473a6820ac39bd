package archive_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/test/testkit"
)

// Requests fail, objects are damaged, disks take turns, and the server restarts. No other server writes, so the writer
// must never stop, and must heal when the trouble is over.
func TestAnySequenceOfTroublesHeals(t *testing.T) {
	t.Parallel()
	testkit.Slow(t)
	for seed := range uint64(testkit.BriefOrLong(2, 50)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { troubles(newRig(t), rand.New(rand.NewPCG(seed, 0))) })
	}
}

func troubles(r *rig, random *rand.Rand) {
	var done []string
	var spare map[string][]byte
	damageOne := func(do func(name string)) {
		if names := slices.Sorted(maps.Keys(r.store.objects)); len(names) > 0 {
			name := names[random.IntN(len(names))]
			done = append(done, name)
			do(name)
		}
	}
	faults := rand.New(rand.NewPCG(random.Uint64(), 0))
	fault := func() (refused, lost bool) { return faults.IntN(8) == 0, faults.IntN(8) == 0 }
	setFault := func(f func() (bool, bool)) {
		r.store.mu.Lock()
		defer r.store.mu.Unlock()
		r.store.fault = f
	}
	locked := func(do func()) func() { // a reader that has failed may still be reading ahead
		return func() {
			r.store.mu.Lock()
			defer r.store.mu.Unlock()
			do()
		}
	}
	events := map[string]func(){
		"write":   func() { r.write(100) },
		"junk":    func() { r.c.MustProduce(r, "junk", 0, []byte("junk")) },
		"erase":   func() { r.c.MustProduce(r, "junk", 0, []byte("junk")); r.erase("junk") },
		"restart": func() { r.restart() },
		"minutes": func() { r.pass(100 * time.Second) },
		"hours":   func() { r.pass(keep / 2) },
		"faults":  func() { setFault(fault) },
		"calm":    func() { setFault(nil) },
		"delete":  locked(func() { damageOne(func(name string) { delete(r.store.objects, name) }) }),
		"change":  locked(func() { damageOne(func(name string) { r.store.objects[name] = []byte("rot") }) }),
		"swap":    locked(func() { r.store.objects, spare = newStore(spare).objects, r.store.objects }),
	}
	names := append(slices.Sorted(maps.Keys(events)), "write", "write", "write")
	r.write(100)
	for range 3 {
		for range 15 {
			name := names[random.IntN(len(names))]
			done = append(done, name)
			events[name]()
			if random.IntN(4) > 0 {
				done = append(done, ".")
				r.w.Round(r.Context())
			}
		}
		setFault(nil)
		for range 40 {
			r.pass(keep / 32)
			r.w.Round(r.Context())
		}
		done = append(done, "|")
		_, got, err := r.restore(r.store, backup.Target{})
		if f := r.w.Stats.Failure.Load(); f != nil && strings.Contains(f.Reason, "if that cannot be fixed") {
			return // nothing is left that tells whose backup it is
		} else if f != nil || err != nil || got.Index != r.index() {
			r.Fatalf("%v; restore: %v; after %v\n%s", f, err, done, &r.said)
		}
		if random.IntN(4) == 0 {
			done, spare = append(done, "restored"), nil
			r, _ = r.restored(r.store, backup.Target{})
			r.round()
		}
	}
}
