package btree

import (
	"bytes"
	"slices"
)

// rest returns the bytes that key i does not share with all others.
func (n *node) rest(i int) []byte {
	from := uint16(0)
	if i > 0 {
		from = n.items[i-1].end
	}
	return n.keys[n.common:][from:n.items[i].end]
}

func (n *node) appendKey(dst []byte, i int) []byte {
	dst = append(dst, n.keys[:n.common]...)
	return append(dst, n.rest(i)...)
}

// find returns where the key is in a leaf, or would be.
func (n *node) find(key []byte) (i int, ok bool) {
	if len(n.items) == 0 {
		return 0, false
	}
	shared := n.keys[:n.common]
	if len(key) < len(shared) || !bytes.Equal(key[:len(shared)], shared) {
		if bytes.Compare(key, shared) < 0 {
			return 0, false
		}
		return len(n.items), false
	}
	rest := key[len(shared):]
	lo, hi := 0, len(n.items)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		switch c := bytes.Compare(n.rest(mid), rest); {
		case c == 0:
			return mid, true
		case c < 0:
			lo = mid + 1
		default:
			hi = mid
		}
	}
	return lo, false
}

// each shows a leaf's keys and items in order; false when fn stopped.
func (n *node) each(key *[]byte, fn func([]byte, *Item) bool) bool { return n.eachFrom(0, key, fn) }

func (n *node) eachFrom(i int, key *[]byte, fn func([]byte, *Item) bool) bool {
	for ; i < len(n.items); i++ {
		*key = n.appendKey((*key)[:0], i)
		if !fn(*key, &n.items[i]) {
			return false
		}
	}
	return true
}

// fill adds or replaces an item of a leaf; what was replaced goes to old.
func (t *Tree) fill(n *node, key []byte, it, old *Item) {
	i, ok := n.find(key)
	if !ok {
		if len(n.items) == 0 {
			n.common = 0
		} else if c := CommonPrefix(key, n.keys[:n.common]); c < int(n.common) {
			t.share(n, c)
		}
		n.openGap(i, key[n.common:])
		n.items[i] = *it
		n.items[i].end = n.startOf(i) + uint16(len(key)-int(n.common))
		n.mins = n.mins.with(it.mins())
		return
	}
	*old = n.items[i]
	before, end := old.mins(), old.end
	n.items[i] = *it
	n.items[i].end = end
	if now := it.mins(); now.due > before.due || now.date > before.date || now.dead > before.dead {
		n.refresh()
	} else {
		n.mins = n.mins.with(now)
	}
}

// startOf is where the rest of key i begins.
func (n *node) startOf(i int) uint16 {
	if i == 0 {
		return 0
	}
	return n.items[i-1].end
}

// openGap opens a gap for item i, whose key's rest is put into its place.
func (n *node) openGap(i int, rest []byte) {
	if len(n.items) == cap(n.items) {
		n.items = append(make([]Item, 0, min(len(n.items)+itemsStep, leafItemsMax+1)), n.items...)
	}
	if len(n.keys)+len(rest) > cap(n.keys) {
		n.keys = append(make([]byte, 0, len(n.keys)+len(rest)+max(keysStep, len(n.keys)/8)), n.keys...)
	}
	at := int(n.common) + int(n.startOf(i))
	n.keys = slices.Insert(n.keys, at, rest...)
	n.items = slices.Insert(n.items, i, Item{})
	for j := i + 1; j < len(n.items); j++ {
		n.items[j].end += uint16(len(rest))
	}
}

// share makes the leaf's keys have only c bytes in common.
func (t *Tree) share(n *node, c int) {
	w := &t.writers[0]
	n.each(&w.key, func(key []byte, it *Item) bool { w.add(key, it); return true })
	fresh := w.leaf(n.epoch, c)
	n.items = fresh.items
	n.keys = fresh.keys
	n.common = fresh.common
}

// remove takes an item out of a leaf.
func (n *node) remove(key []byte) {
	i, ok := n.find(key)
	if !ok {
		panic("bug: a key to be removed is not in the tree")
	}
	at, size := int(n.common)+int(n.startOf(i)), n.items[i].end-n.startOf(i)
	n.keys = slices.Delete(n.keys, at, at+int(size))
	n.items = slices.Delete(n.items, i, i+1)
	for j := i; j < len(n.items); j++ {
		n.items[j].end -= size
	}
	// Tree.Bytes falls with each removal and new keys are admitted by it, so the memory must go too.
	if cap(n.items)-len(n.items) > itemsStep {
		n.items = append(make([]Item, 0, len(n.items)), n.items...)
	}
	if cap(n.keys)-len(n.keys) > max(keysStep, len(n.keys)/8) {
		n.keys = append(make([]byte, 0, len(n.keys)), n.keys...)
	}
	n.refresh()
}

// splitLeaf moves the upper half of a leaf to a new one.
func (t *Tree) splitLeaf(n *node) (right *node, sep string) {
	at := len(n.items) / 2
	low, high := &t.writers[0], &t.writers[1]
	i := 0
	n.each(&low.key, func(key []byte, it *Item) bool {
		switch {
		case i < at:
			low.add(key, it)
		default:
			if i == at {
				sep = separator(low.at(at-1), key)
			}
			high.add(key, it)
		}
		i++
		return true
	})
	left := low.leaf(n.epoch, KeyBytesMax)
	n.items = left.items
	n.keys = left.keys
	n.common = left.common
	n.mins = left.mins
	return high.leaf(n.epoch, KeyBytesMax), sep
}

// leafWriter makes a leaf of keys that come in order.
type leafWriter struct {
	items []Item
	full  []byte // the keys on end
	ends  []int  // in full
	key   []byte // scratch of whoever reads the keys
}

func (w *leafWriter) add(key []byte, it *Item) {
	w.items = append(w.items, *it)
	w.full = append(w.full, key...)
	w.ends = append(w.ends, len(w.full))
}

func (w *leafWriter) at(i int) []byte {
	from := 0
	if i > 0 {
		from = w.ends[i-1]
	}
	return w.full[from:w.ends[i]]
}

// leaf makes the leaf, of exactly the memory that it needs, with a common prefix no longer than most, and empties
// the writer.
func (w *leafWriter) leaf(epoch uint64, most int) *node {
	n := &node{items: make([]Item, len(w.items)), epoch: epoch}
	copy(n.items, w.items)
	first := w.at(0)
	c := min(most, CommonPrefix(first, w.at(len(w.items)-1)))
	n.common = uint16(c)
	n.keys = make([]byte, 0, c+len(w.full)-c*len(w.items))
	n.keys = append(n.keys, first[:c]...)
	for i := range n.items {
		n.keys = append(n.keys, w.at(i)[c:]...)
		n.items[i].end = uint16(len(n.keys) - c)
	}
	n.refresh()
	w.reset()
	return n
}

func (w *leafWriter) reset() {
	w.items = w.items[:0]
	w.full = w.full[:0]
	w.ends = w.ends[:0]
}
