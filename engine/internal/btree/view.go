package btree

import (
	"bytes"
	"slices"
	"sync"
)

// viewStepKeys is how many keys a reader copies while the tree's owner may wait: a few microseconds' worth.
const viewStepKeys = 128

// View is a tree as it was at one moment, for long work on another goroutine. It must be closed.
//
// A snapshot keeps a whole leaf for each key that changes, so changes to a few percent of the keys double the tree's
// memory. A view keeps just the item that was replaced. In return it reads the tree itself, under a lock that each
// change takes too, so only a few should be open at a time.
type View struct {
	mu     sync.Mutex
	tree   *Tree // nil: closed
	before Tree  // the keys that have changed since, as they were; a CAS of 0 for one that was not there
}

// View returns the tree as it is now. The tree must not be moved while the view is open.
func (t *Tree) View() *View {
	t.lockViews() // which drops the closed ones
	t.unlockViews()
	v := &View{tree: t}
	t.views = append(t.views, v)
	return v
}

// Close ends the view's cost. Any goroutine may call it, also twice.
func (v *View) Close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.tree, v.before = nil, Tree{}
}

// lockViews precedes a change of the tree.
func (t *Tree) lockViews() {
	t.views = slices.DeleteFunc(t.views, func(v *View) bool {
		v.mu.Lock()
		if v.tree != nil {
			return false
		}
		v.mu.Unlock()
		return true
	})
}

func (t *Tree) unlockViews() {
	for _, v := range t.views {
		v.mu.Unlock()
	}
}

// noteChange tells the locked views what a key's item was, where a CAS of 0 is none.
func (t *Tree) noteChange(key []byte, was Item, removed bool) {
	for _, v := range t.views {
		switch first := v.before.Get(key); {
		case first == nil:
			v.before.Put(key, was)
		case first.CAS == 0 && removed: // keys that come and go must not pile up
			v.before.Remove(key)
		}
	}
}

// Get returns the item that the key had.
func (v *View) Get(key []byte) (_ Item, had bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	it := v.before.Get(key)
	if it == nil {
		it = v.tree.Get(key)
	}
	if it == nil {
		return Item{}, false
	}
	return *it, it.CAS != 0
}

// Ascend visits all keys in order, until fn returns false. The key and the item are valid during the call. fn runs
// without the lock, so it may block.
func (v *View) Ascend(fn func(key []byte, it *Item) bool) {
	var now, before leafWriter
	var from []byte
	for more := true; more; {
		var last []byte
		last, more = v.step(from, &now, &before)
		for key, it := range merged(&now, &before) {
			if more && bytes.Compare(key, last) > 0 {
				break
			}
			if it.CAS != 0 && !fn(key, it) {
				return
			}
		}
		from = append(append(from[:0], last...), 0)
	}
}

// step copies the next keys of both trees. If there may be more, the copies are complete only up to last.
func (v *View) step(from []byte, now, before *leafWriter) (last []byte, more bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	fill := func(w *leafWriter, t *Tree) {
		w.reset()
		t.Ascend(from, func(key []byte, it *Item) bool {
			if more && bytes.Compare(key, last) > 0 {
				return false
			}
			w.add(key, it)
			if len(w.items) < viewStepKeys && len(w.full) < leafBytesMax {
				return true
			}
			last, more = w.at(len(w.items)-1), true
			return false
		})
	}
	fill(now, v.tree)
	fill(before, &v.before)
	return last, more
}

// merged yields the keys of both in order. Of a key that is in both, it yields the item of before.
func merged(now, before *leafWriter) func(yield func([]byte, *Item) bool) {
	return func(yield func([]byte, *Item) bool) {
		i := 0
		for j := range before.items {
			for ; i < len(now.items) && bytes.Compare(now.at(i), before.at(j)) <= 0; i++ {
				if !bytes.Equal(now.at(i), before.at(j)) && !yield(now.at(i), &now.items[i]) {
					return
				}
			}
			if !yield(before.at(j), &before.items[j]) {
				return
			}
		}
		for ; i < len(now.items) && yield(now.at(i), &now.items[i]); i++ {
			continue
		}
	}
}
