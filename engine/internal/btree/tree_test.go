package btree

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"ayder/test/testkit"
)

// treeModel is a tree and what it must hold.
type treeModel struct {
	t    *testing.T
	tree Tree
	want map[string]Item
}

// sameTree holds the tree against want: order, items, minimum of every node, and looking every key up.
func sameTree(t *testing.T, tree *Tree, want map[string]Item) {
	t.Helper()
	keys := slices.Sorted(maps.Keys(want))
	i := 0
	tree.Ascend(nil, func(key []byte, it *Item) bool {
		if i >= len(keys) || string(key) != keys[i] {
			t.Fatalf("key %d of %d is %q", i, len(keys), key)
		}
		got, w := *it, want[keys[i]]
		got.end = 0
		if got != w {
			t.Fatalf("%q has %+v, want %+v", key, got, w)
		}
		if found := tree.Get(key); found == nil || found.Offset != w.Offset {
			t.Fatalf("%q is not found: %+v", key, found)
		}
		i++
		return true
	})
	if i != len(keys) {
		t.Fatalf("%d keys of %d", i, len(keys))
	}
	checkMins(t, tree.root)
}

func sizeBelow(n *node) int {
	if n == nil {
		return 0
	}
	size := n.leafSize()
	for _, b := range n.children {
		size += sizeBelow(b.node)
	}
	return size
}

func TestTreeKeepsCountOfItsBytes(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	m := &treeModel{t: t, want: map[string]Item{}}
	for _, removes := range []int{20, 90} {
		for n := range uint64(2000) {
			m.step(rng, n, removes)
		}
		for _, tree := range []*Tree{&m.tree, rebuilt(&m.tree)} {
			if got, want := tree.Bytes(), sizeBelow(tree.root); got != want {
				t.Errorf("%d bytes, want %d", got, want)
			}
		}
	}
}

func checkMins(t *testing.T, n *node) minimums {
	t.Helper()
	m := minimums{Never, Never, Never}
	if n == nil {
		return m
	}
	for i := range n.items {
		m = m.with(n.items[i].mins())
	}
	for i, k := range n.children {
		have := checkMins(t, k.node)
		if have != k.mins {
			t.Fatalf("child %d has %+v, its parent says %+v", i, have, k.mins)
		}
		m = m.with(have)
	}
	if m != n.mins {
		t.Fatalf("node says %+v, has %+v", n.mins, m)
	}
	return m
}

func randomTreeKey(rng *rand.Rand) string {
	switch rng.IntN(5) {
	case 0:
		return fmt.Sprintf("ns\x00user:%d", rng.IntN(3000))
	case 1:
		return fmt.Sprintf("other\x00%04d", rng.IntN(500))
	case 2:
		return string([]byte{byte(rng.IntN(3)), byte(rng.IntN(256)), byte(rng.IntN(4))}[:1+rng.IntN(3)])
	case 3:
		return "long\x00" + string(bytes.Repeat([]byte{'a' + byte(rng.IntN(3))}, 1+rng.IntN(1000))) +
			fmt.Sprint(rng.IntN(50))
	}
	return fmt.Sprintf("ns\x00%x", rng.IntN(2000))
}

func randomItem(rng *rand.Rand, n uint64) Item {
	it := Item{Offset: n, CAS: 1 + rng.Uint64N(9), Size: rng.Uint32N(1 << 20)}
	switch rng.IntN(3) {
	case 0:
		it.Expiry, it.Dated = 1+rng.Uint64N(10_000), rng.IntN(3) == 0
	case 1:
		it.Dead = true
	}
	return it
}

func (m *treeModel) step(rng *rand.Rand, n uint64, removes int) {
	key := randomTreeKey(rng)
	if _, ok := m.want[key]; ok && rng.IntN(100) < removes {
		m.tree.Remove([]byte(key))
		delete(m.want, key)
		return
	}
	it := randomItem(rng, n)
	m.tree.Put([]byte(key), it)
	m.want[key] = it
}

func TestTreeIsASortedMap(t *testing.T) {
	t.Parallel()
	for seed := range testkit.BriefOrLong[uint64](1, 6) {
		rng := rand.New(rand.NewPCG(seed, 1))
		m := &treeModel{t: t, want: map[string]Item{}}
		type shot struct {
			tree Tree
			want map[string]Item
		}
		var shots []shot
		for n := range uint64(20_000) {
			removes := 20
			if n > 12_000 {
				removes = 95
			}
			m.step(rng, n, removes)
			if n%2500 == 0 {
				sameTree(t, &m.tree, m.want)
				m.scan(rng)
				shots = append(shots, shot{m.tree.Snapshot(), maps.Clone(m.want)})
			}
		}
		for key := range maps.Clone(m.want) {
			m.tree.Remove([]byte(key))
			delete(m.want, key)
			if len(m.want)%500 == 0 {
				sameTree(t, &m.tree, m.want)
			}
		}
		if m.tree.root != nil {
			t.Fatal("an empty tree has a root")
		}
		for _, s := range shots {
			sameTree(t, &s.tree, s.want)
			sameTree(t, rebuilt(&s.tree), s.want)
		}
	}
}

// scan compares what is found from the middle of the tree, and by the minimum.
func (m *treeModel) scan(rng *rand.Rand) {
	m.t.Helper()
	keys := slices.Sorted(maps.Keys(m.want))
	from := randomTreeKey(rng)
	at, _ := slices.BinarySearch(keys, from)
	var got []string
	m.tree.Ascend([]byte(from), func(key []byte, _ *Item) bool {
		got = append(got, string(key))
		return len(got) < 100
	})
	if want := keys[at:min(len(keys), at+100)]; !slices.Equal(got, want) {
		m.t.Fatalf("from %q: %q, want %q", from, got, want)
	}
	now := rng.Uint64N(10_000)
	due := map[string]bool{}
	dead := uint64(Never)
	for key, it := range m.want {
		if !it.Dead && it.Expiry != 0 && (it.Expiry <= now/2 || (!it.Dated && it.Expiry <= now)) {
			due[key] = true
		}
		if it.Dead {
			dead = min(dead, it.Offset)
		}
	}
	m.tree.EachDue(now, now/2, func(key []byte, _ *Item) bool {
		if !due[string(key)] {
			m.t.Fatalf("%q is not due", key)
		}
		delete(due, string(key))
		return true
	})
	if len(due) > 0 {
		m.t.Fatalf("%d due keys were not shown", len(due))
	}
	if dead != Never {
		if key, it := m.tree.OldestDead(nil); it.Offset != dead || m.want[string(key)].Offset != dead {
			m.t.Fatalf("the oldest dead key is %q at %d, want %d", key, it.Offset, dead)
		}
	}
}

// rebuilt is the tree as a checkpoint restores it.
func rebuilt(tree *Tree) *Tree {
	var b Builder
	tree.Ascend(nil, func(key []byte, it *Item) bool { b.Add(key, it); return true })
	again := b.Tree()
	return &again
}

func treeKeyOf(i uint64, buf []byte) []byte {
	x := i * 0x9e3779b97f4a7c15
	buf = append(buf[:0], "bench\x00user:"...)
	for range 8 {
		x = x<<8 | x>>56
		buf = append(buf, "0123456789abcdef"[x&15])
	}
	return binary.BigEndian.AppendUint32(buf, uint32(i))
}

// BenchmarkTree says what a key costs: two million of 16 bytes and more, in random order.
func BenchmarkTree(b *testing.B) {
	const keys = 2_000_000
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	var tree Tree
	var buf []byte
	b.Run("insert", func(b *testing.B) {
		for b.Loop() {
			tree = Tree{}
			before := heap()
			for i := range uint64(keys) {
				buf = treeKeyOf(i, buf)
				tree.Put(buf, Item{Offset: i, CAS: 1, Size: 64})
			}
			b.ReportMetric(float64(heap()-before)/keys, "B/key")
		}
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/keys, "ns/key")
	})
	rng := rand.New(rand.NewPCG(1, 1))
	b.Run("get", func(b *testing.B) {
		for b.Loop() {
			buf = treeKeyOf(rng.Uint64N(keys), buf)
			if tree.Get(buf) == nil {
				b.Fatal("not found")
			}
		}
	})
	b.Run("overwrite", func(b *testing.B) {
		for b.Loop() {
			buf = treeKeyOf(rng.Uint64N(keys), buf)
			tree.Put(buf, Item{Offset: 1, CAS: 2, Size: 64})
		}
	})
	b.Run("overwrite behind a snapshot", func(b *testing.B) {
		tree.Snapshot()
		for b.Loop() {
			buf = treeKeyOf(rng.Uint64N(keys), buf)
			tree.Put(buf, Item{Offset: 1, CAS: 2, Size: 64})
		}
	})
	b.Run("rebuild", func(b *testing.B) {
		var again Tree
		for b.Loop() {
			before := heap()
			again = *rebuilt(&tree)
			b.ReportMetric(float64(heap()-before)/keys, "B/key")
		}
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/keys, "ns/key")
		runtime.KeepAlive(again)
	})
}
