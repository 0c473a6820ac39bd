package btree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
)

func treeOf(v *View) *Tree {
	var b Builder
	v.Ascend(func(key []byte, it *Item) bool { b.Add(key, it); return true })
	return new(b.Tree())
}

func TestAViewStaysWhileTheTreeChanges(t *testing.T) {
	t.Parallel()
	rng, m := rand.New(rand.NewPCG(1, 1)), &treeModel{t: t, want: map[string]Item{}}
	var views []*View
	var wants []map[string]Item
	var readers sync.WaitGroup
	var meanwhile [4]*Tree
	for i, removes := range []int{10, 50, 95, 50} {
		v := m.tree.View()
		views, wants = append(views, v), append(wants, maps.Clone(m.want))
		readers.Go(func() { meanwhile[i] = treeOf(v) })
		for n := range uint64(3000) {
			m.step(rng, n, removes)
		}
	}
	readers.Wait()
	for i, v := range views[1:] { // the first is empty
		sameTree(t, meanwhile[i+1], wants[i+1])
		sameTree(t, treeOf(v), wants[i+1])
		for range 500 {
			key := randomTreeKey(rng)
			want, had := wants[i+1][key]
			if got, ok := v.Get([]byte(key)); ok != had || got.Offset != want.Offset {
				t.Fatalf("%q has %+v, want %+v", key, got, want)
			}
		}
	}
	for _, v := range views {
		v.Close()
	}
	m.step(rng, 0, 0)
	if len(m.tree.views) > 0 {
		t.Error("closed views are kept")
	}
}

func TestAViewKeepsOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	const keys, changed = 20_000, 20_000 / 25
	var tree Tree
	for i := range keys {
		tree.Put(fmt.Appendf(nil, "%05d", i), Item{CAS: 1})
	}
	v := tree.View()
	for i := range keys {
		tree.Put(fmt.Appendf(nil, "%05d", i%changed*25), Item{CAS: 2})
		passing := fmt.Appendf(nil, "%05d+", i)
		tree.Put(passing, Item{CAS: 1})
		tree.Remove(passing)
	}
	if kept := v.before.Bytes(); kept > tree.Bytes()/20 {
		t.Errorf("the view keeps %d bytes of a tree of %d", kept, tree.Bytes())
	}
}
