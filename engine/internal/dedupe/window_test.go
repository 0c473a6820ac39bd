package dedupe

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"ayder/test/testkit"
)

// windowModel is a window as one would write it without a thought about memory.
type windowModel []Entry

func (m windowModel) lookup(h Hash, now, windowMs uint64, most int) *Entry {
	live := m[max(0, len(m)-most):]
	for i := len(live) - 1; i >= 0; i-- {
		if live[i].Hash == h {
			if Expired(live[i].TimeMs, now, windowMs) {
				return nil
			}
			return &live[i]
		}
	}
	return nil
}

// hashes come from few values, so that keys repeat, tags collide with different hashes, and
// everything wants to live in the same corner of the table.
func crowdedHash(rng *rand.Rand, keys int) Hash {
	n := uint64(rng.IntN(keys))
	return Hash{(n % 7) << 34, n}
}

func spreadHash(rng *rand.Rand, keys int) Hash {
	n := uint64(rng.IntN(keys))
	return Hash{n * 0x9E3779B97F4A7C15, n}
}

func TestWindowAgainstModel(t *testing.T) {
	t.Parallel()
	for name, hash := range map[string]func(*rand.Rand, int) Hash{"crowded": crowdedHash, "spread": spreadHash} {
		for seed := range uint64(30) {
			rng := rand.New(rand.NewPCG(seed, 1))
			keys := 1 + rng.IntN(400)
			most := 1 + rng.IntN(3000)
			windowMs := uint64(1 + rng.IntN(3000))
			w := &Window{}
			model := windowModel{}
			now := uint64(10)
			for step := range 4000 {
				now += uint64(rng.IntN(3))
				if rng.IntN(500) == 0 {
					now += windowMs / 2 // a pause: much expires at once, and the table shrinks
				}
				h := hash(rng, keys)
				got, want := w.Lookup(h, now, windowMs), model.lookup(h, now, windowMs, most)
				if (got == nil) != (want == nil) || (got != nil && *got != *want) {
					t.Fatalf("%s seed %d step %d: %+v, want %+v", name, seed, step, got, want)
				}
				if rng.IntN(10) == 0 { // put over a live one too: another node's window may have been shorter
					got = nil
				}
				if got == nil {
					k := Entry{Hash: h, First: uint64(step), TimeMs: now, Count: 1}
					w.Put(k, windowMs, most)
					model = append(model, k)
				} else if rng.IntN(3) == 0 {
					w.Expire(now, windowMs, rng.IntN(300))
				}
				if step%64 == 0 {
					checkWindow(t, w)
				}
			}
		}
	}
}

// checkWindow verifies the invariants of both parts and between them.
func checkWindow(t *testing.T, w *Window) {
	t.Helper()
	newest := map[Hash]uint64{}
	for seq := w.keys.head; seq < w.keys.tail; seq++ {
		newest[w.keys.at(seq).Hash] = seq
		if seq > w.keys.head && w.keys.at(seq).TimeMs < w.keys.at(seq-1).TimeMs {
			t.Fatalf("time falls at %d", seq)
		}
	}
	slots := 0
	for _, s := range w.table.slots {
		if s != 0 {
			slots++
		}
	}
	if slots != w.table.used {
		t.Fatalf("%d slots in use, counted %d", slots, w.table.used)
	}
	for _, s := range w.table.old {
		if s > tombstone {
			slots++
		}
	}
	if slots != len(newest) {
		t.Fatalf("%d slots for %d keys", slots, len(newest))
	}
	for h, seq := range newest {
		if got, ok := w.table.find(h, &w.keys); !ok || got != seq {
			t.Fatalf("key %v is at %d, found %d %v", h, seq, got, ok)
		}
	}
}

// Sequence numbers are kept by their low 32 bits: nothing happens where those begin anew.
func TestSequenceNumbersPass32Bits(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	w := &Window{}
	w.keys.head, w.keys.tail = 1<<32-5000, 1<<32-5000
	for i := range uint64(12_000) {
		w.Put(Entry{Hash: spreadHash(rng, 1<<40), First: i, TimeMs: i, Count: 1}, 1<<40, 2000)
		if i%97 == 0 {
			checkWindow(t, w)
		}
	}
}

func TestTableShrinksAsKeysExpire(t *testing.T) {
	w := &Window{}
	w.Reserve(5000)
	slots := len(w.table.slots)
	for i := range 5000 {
		k := []Entry{{Hash: Sum(fmt.Append(nil, i)), TimeMs: 1, Count: 1}}
		w.Prefetch(k)
		w.Put(k[0], 1000, 5000)
	}
	if len(w.table.slots) != slots {
		t.Fatalf("%d slots were reserved, and %d are needed", slots, len(w.table.slots))
	}
	if n := w.Expire(1001, 1000, 4900); n != 4900 || w.Len() != 100 || len(w.table.slots) >= slots {
		t.Fatalf("%d keys expired, and %d are left in %d slots", n, w.Len(), len(w.table.slots))
	}
}

func TestMemoryPerKey(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	for _, c := range []struct {
		n    uint64
		most float64
	}{{95_000, 64}, {99_000, 73}, {105_000, 64}, {300_000, 64}} { // the second is in the middle of a move
		n := c.n
		before := heap()
		w := &Window{}
		for i := range n {
			w.Put(Entry{Hash: Hash{i * 0x9E3779B97F4A7C15, i}, First: i, TimeMs: 1, Count: 1}, 1<<40, 1<<30)
		}
		after := heap()
		perKey := float64(after-before) / float64(n)
		runtime.KeepAlive(w)
		t.Logf("%d keys: %.1f bytes each", n, perKey)
		if perKey > c.most {
			t.Fatalf("%.1f bytes a key, %.0f were promised", perKey, c.most)
		}
	}
	before := heap()
	small := make([]*Window, 1000)
	for i := range small {
		small[i] = &Window{}
		small[i].Put(Entry{Hash: Hash{1, 2}, Count: 1}, 1, 1)
	}
	perWindow := float64(heap()-before) / 1000
	runtime.KeepAlive(small)
	if perWindow > 1024 {
		t.Fatalf("a window with one key takes %.0f bytes", perWindow)
	}
}

// A snapshot is read while the window changes: the race detector watches, and the values must stay.
func TestSnapshotStays(t *testing.T) {
	w := &Window{}
	put := func(i uint64) {
		w.Put(Entry{Hash: Hash{i * 0x9E3779B97F4A7C15, i}, First: i, TimeMs: i, Count: 1}, 1<<40, 2500)
	}
	for i := range uint64(3000) {
		put(i)
	}
	for round := range uint64(20) {
		s := w.Snapshot().Unexpired((round+1)*3000, 2000)
		done := make(chan bool)
		go func() {
			good := s.Len() == 1999
			for range 3 {
				seq := (round+1)*3000 - 1999
				for k := range s.All {
					good = good && k.First == seq && k.Hash[1] == seq
					seq++
				}
			}
			done <- good
		}()
		for i := range uint64(3000) {
			put(3000 + round*3000 + i)
		}
		if !<-done {
			t.Fatal("the entries of a snapshot were overwritten")
		}
	}
}

func TestAPutDoesNotWaitForALargeTable(t *testing.T) {
	const slots = largeSlots / 2
	w := &Window{}
	w.Reserve(slots * 3 / 4)
	hash := func(n int) Hash { return Hash{uint64(n) * 0x9E3779B97F4A7C15, uint64(n)} }
	fill := func(keys int) {
		for w.Len() < keys {
			w.Put(Entry{Hash: hash(w.Len()), Count: 1}, 1000, 1<<30)
		}
	}
	fill(slots*3/4 + 1)
	if len(w.table.slots) != slots {
		t.Fatalf("a put has made a table of %d slots", len(w.table.slots))
	}
	fill(slots*7/8 + 1)
	if len(w.table.slots) != 2*slots {
		t.Fatalf("%d keys are in %d slots", w.Len(), len(w.table.slots))
	}
	for n := 0; n < w.Len(); n += 7 {
		if w.Lookup(hash(n), 0, 1000) == nil {
			t.Fatalf("key %d is missing", n)
		}
	}
}
