// Package btree is the ordered index of the key-value store and of durable streams. It finds keys by name, by expiry
// and by the age of their tombstones, and its snapshots cost nothing.
package btree

import (
	"math"
	"slices"
	"strings"
)

// KeyBytesMax is the length of the longest key.
const KeyBytesMax = 2 << 10

const (
	leafItemsMax = 64
	leafBytesMax = 16 << 10 // of a leaf's keys
	childrenMax  = 64

	// A Builder leaves free slots, so that the next insertions split no nodes.
	leafFill     = 56
	childrenFill = 56

	// Nodes grow in steps smaller than those of append, to save memory.
	itemsStep    = 8
	keysStep     = 64 // bytes, at least
	childrenStep = 8

	leafBytes = 350 // a leaf's node, its branch and its free slots
	itemBytes = 34  // with what the allocator rounds up
)

// The keys of two leaves, and one more key, are counted in 16 bits.
const _ uint = 1<<16 - 1 - 2*leafBytesMax - KeyBytesMax

// Tree is a B+ tree whose leaves hold each key's metadata and its prefix-compressed name. The zero value is empty.
//
//	            ┌ separators, children ┐          node.children
//	     ┌──────┴───┐              ┌───┴──────┐
//	┌ items ┬ keys ┐        ┌ items ┬ keys ┐       items: 32 bytes each, without pointers
//	└───────┴──────┘        └───────┴──────┘       keys:  the leaf's common prefix | the suffixes, concatenated
//
// One structure serves lookups, ordered listing and expiry. A hash table would look up in one step instead of four or
// five, but listing by prefix would need a second copy of every key, or sorting ten million of them. BenchmarkTree
// measures what a key costs.
//
// A parent stores three minimums for each child: the earliest expiry by each clock, and the stream position of the
// oldest deletion. Descending the tree therefore finds the next key of any kind, with no separate heap or list that
// would duplicate the keys. A change updates the minimums along its path only.
//
// Snapshots are copy-on-write: Snapshot returns the root and starts a new epoch, and a node from an older epoch is
// copied before it is changed. A snapshot's nodes never change, so any goroutine may walk them.
type Tree struct {
	root  *node   // nil: empty
	epoch uint64  // nodes with another one belong to a snapshot, too
	bytes int     // of all leaves
	views []*View // that may be open

	writers [2]leafWriter // scratch
}

// Item is what the tree stores for a key. It contains no pointer, so the collector never scans a leaf's items.
type Item struct {
	Offset uint64 // of the record that changed the key last
	CAS    uint64 // the key's version, never 0
	Expiry uint64 // Unix milliseconds, 0: never
	Size   uint32 // of the value, in bytes
	end    uint16 // where the key's suffix ends in its leaf, counted from the end of the common prefix
	Dead   bool   // a tombstone: the key was deleted or has expired, and only its version remains
	Dated  bool   // Expiry is by the wall's time, not by the log's
}

// minimums summarize a subtree.
type minimums struct {
	due  uint64 // expiry of keys that live
	date uint64 // the same, of dated ones
	dead uint64 // offset of the deletion of dead keys
}

// Never is the minimum of a subtree that has no key of that kind.
const Never = math.MaxUint64

func (it *Item) mins() minimums {
	switch {
	case it.Dead:
		return minimums{Never, Never, it.Offset}
	case it.Expiry != 0 && it.Dated:
		return minimums{Never, it.Expiry, Never}
	case it.Expiry != 0:
		return minimums{it.Expiry, Never, Never}
	}
	return minimums{Never, Never, Never}
}

func (m minimums) with(o minimums) minimums {
	return minimums{min(m.due, o.due), min(m.date, o.date), min(m.dead, o.dead)}
}

func (m minimums) dueAt(now, date uint64) bool { return m.due <= now || m.date <= date }

// node is a leaf, or, with children, an inner node.
type node struct {
	items    []Item
	keys     []byte // common bytes, then the rest of each key
	children []branch
	common   uint16 // how many bytes all keys of a leaf, or all separators of an inner node, begin with
	epoch    uint64
	mins     minimums
}

// branch is a child node and its parent's summary of it. Its keys are at least sep, which is unused for the first
// child.
type branch struct {
	sep  string
	head uint64 // of sep, after the prefix that all separators of the parent share
	node *node
	mins minimums
}

// Get returns the key's item, nil if it has none. It is valid until the tree changes.
func (t *Tree) Get(key []byte) *Item {
	n := t.root
	for n != nil && n.children != nil {
		n = n.children[n.childOf(key)].node
	}
	if n == nil {
		return nil
	}
	if i, ok := n.find(key); ok {
		return &n.items[i]
	}
	return nil
}

// NextDue returns the earliest expiry of a live key, or Never.
func (t *Tree) NextDue() uint64 {
	if t.root == nil {
		return Never
	}
	return min(t.root.mins.due, t.root.mins.date)
}

// Bytes estimates the memory of the tree, without what only its snapshots and views keep.
func (t *Tree) Bytes() int { return t.bytes }

// leafSize is a leaf's part of Tree.Bytes. The common prefix counts twice, because the leaf's separator has it too.
func (n *node) leafSize() int {
	if len(n.items) == 0 {
		return 0
	}
	return leafBytes + len(n.items)*itemBytes + len(n.keys) + int(n.common)
}

// Snapshot returns the tree as it is now. Any goroutine may read it.
func (t *Tree) Snapshot() Tree {
	t.epoch++
	return Tree{root: t.root}
}

// Put sets the key's item, and returns the previous one.
func (t *Tree) Put(key []byte, it Item) (before Item, had bool) {
	if len(t.views) == 0 {
		return t.put(key, it)
	}
	t.lockViews()
	defer t.unlockViews()
	before, had = t.put(key, it)
	t.noteChange(key, before, false)
	return before, had
}

func (t *Tree) put(key []byte, it Item) (before Item, had bool) {
	if t.root == nil {
		t.root = &node{epoch: t.epoch, mins: minimums{Never, Never, Never}}
	}
	t.root = t.own(t.root)
	right, sep := t.insert(t.root, key, &it, &before)
	if right != nil {
		left := t.root
		t.root = &node{epoch: t.epoch, children: make([]branch, 0, childrenStep)}
		t.root.children = append(t.root.children, branch{node: left, mins: left.mins},
			branch{sep: sep, node: right, mins: right.mins})
		t.root.separate()
		t.root.refresh()
	}
	return before, before.CAS != 0
}

// own returns n, or a copy that may be changed where n belongs to a snapshot.
func (t *Tree) own(n *node) *node {
	if n.epoch == t.epoch {
		return n
	}
	c := *n
	c.epoch = t.epoch
	c.items = slices.Clone(n.items)
	c.keys = slices.Clone(n.keys)
	c.children = slices.Clone(n.children)
	return &c
}

// insert puts the item below n, which the tree owns. It returns what n was split into besides itself, nil mostly.
func (t *Tree) insert(n *node, key []byte, it, before *Item) (right *node, sep string) {
	if n.children == nil {
		t.bytes -= n.leafSize()
		t.fill(n, key, it, before)
		if len(n.items) > leafItemsMax || len(n.keys) > leafBytesMax {
			right, sep = t.splitLeaf(n)
			t.bytes += right.leafSize()
		}
		t.bytes += n.leafSize()
		return right, sep
	}
	i := n.childOf(key)
	child := t.own(n.children[i].node)
	n.children[i].node = child
	more, sep := t.insert(child, key, it, before)
	n.noteMins(i)
	if more == nil {
		return nil, ""
	}
	if len(n.children) == cap(n.children) {
		n.children = append(make([]branch, 0, len(n.children)+childrenStep), n.children...)
	}
	n.children = slices.Insert(n.children, i+1, branch{sep: sep, node: more, mins: more.mins})
	n.separated(i + 1)
	n.mins = n.mins.with(more.mins)
	if len(n.children) <= childrenMax {
		return nil, ""
	}
	return n.splitInner()
}

// noteMins brings up to date what n knows of child i, which has changed.
func (n *node) noteMins(i int) {
	before, now := n.children[i].mins, n.children[i].node.mins
	if before == now {
		return
	}
	n.children[i].mins = now
	if (before.due == n.mins.due && now.due > before.due) || (before.date == n.mins.date && now.date > before.date) ||
		(before.dead == n.mins.dead && now.dead > before.dead) {
		n.refresh()
		return
	}
	n.mins = n.mins.with(now)
}

// refresh computes n's minimum anew.
func (n *node) refresh() {
	n.mins = minimums{Never, Never, Never}
	for i := range n.items {
		n.mins = n.mins.with(n.items[i].mins())
	}
	for i := range n.children {
		n.mins = n.mins.with(n.children[i].mins)
	}
}

// childOf returns which child the key belongs to: the last one whose separator is not above it. Heads decide but
// where they are equal, so that a search stays within the node.
func (n *node) childOf(key []byte) int {
	if len(n.children) < 2 {
		return 0
	}
	c, first := int(n.common), n.children[1].sep
	if len(key) < c || string(key[:c]) != first[:c] {
		if string(key) < first {
			return 0
		}
		return len(n.children) - 1
	}
	head := headOf(key[c:])
	lo, hi := 1, len(n.children) // separators below lo are not above the key, those from hi on are
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		k := &n.children[mid]
		if k.head < head || (k.head == head && k.sep <= string(key)) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo - 1
}

// headOf is the first eight bytes as a number that is ordered as they are, up to zeros at the end.
func headOf[T string | []byte](b T) (h uint64) {
	for i := range min(len(b), 8) {
		h |= uint64(b[i]) << (56 - 8*i)
	}
	return h
}

// separate computes anew what all separators begin with, and their heads.
func (n *node) separate() {
	if len(n.children) < 2 {
		return
	}
	c := CommonPrefix(n.children[1].sep, n.children[len(n.children)-1].sep)
	n.common = uint16(c)
	for i := 1; i < len(n.children); i++ {
		n.children[i].head = headOf(n.children[i].sep[c:])
	}
}

// separated is the same after child i has come.
func (n *node) separated(i int) {
	if len(n.children) < 3 {
		n.separate()
		return
	}
	c, sep := int(n.common), n.children[i].sep
	if other := n.children[3-min(i, 2)].sep; len(sep) < c || sep[:c] != other[:c] {
		n.separate()
		return
	}
	n.children[i].head = headOf(sep[c:])
}

func (n *node) splitInner() (right *node, sep string) {
	at := len(n.children) / 2
	right = &node{epoch: n.epoch, children: slices.Clone(n.children[at:])}
	sep, right.children[0].sep = right.children[0].sep, ""
	n.children = slices.Clone(n.children[:at])
	for _, part := range []*node{n, right} {
		part.separate()
		part.refresh()
	}
	return right, sep
}

// Remove deletes a key, which must be in the tree.
func (t *Tree) Remove(key []byte) {
	if len(t.views) > 0 {
		t.lockViews()
		defer t.unlockViews()
		t.noteChange(key, *t.Get(key), true)
	}
	t.root = t.own(t.root)
	t.cut(t.root, key)
	for t.root != nil && len(t.root.children) == 1 {
		t.root = t.root.children[0].node
	}
	if t.root.empty() {
		t.root = nil
	}
}

func (n *node) empty() bool { return len(n.items) == 0 && len(n.children) == 0 }

// cut removes the key below n, which the tree owns.
func (t *Tree) cut(n *node, key []byte) {
	if n.children == nil {
		t.bytes -= n.leafSize()
		n.remove(key)
		t.bytes += n.leafSize()
		return
	}
	i := n.childOf(key)
	child := t.own(n.children[i].node)
	n.children[i].node = child
	t.cut(child, key)
	n.noteMins(i)
	switch {
	case child.empty():
		n.children = slices.Delete(n.children, i, i+1)
		if i == 0 && len(n.children) > 0 {
			n.children[0].sep = ""
		}
	case i+1 < len(n.children):
		t.join(n, i)
	case i > 0:
		t.join(n, i-1)
	}
}

// join makes one leaf of child i and the next one if both together are small, so that a tree that many keys
// have left does not consist of nearly empty leaves.
func (t *Tree) join(n *node, i int) {
	a, b := n.children[i].node, n.children[i+1].node
	if a.children != nil || b.children != nil || len(a.items)+len(b.items) > leafItemsMax/2 ||
		len(a.keys)+len(b.keys) > leafBytesMax/2 {
		return
	}
	w := &t.writers[0]
	a.each(&w.key, func(key []byte, it *Item) bool { w.add(key, it); return true })
	b.each(&w.key, func(key []byte, it *Item) bool { w.add(key, it); return true })
	leaf := w.leaf(t.epoch, KeyBytesMax)
	t.bytes += leaf.leafSize() - a.leafSize() - b.leafSize()
	n.children[i].node, n.children[i].mins = leaf, leaf.mins
	n.children = slices.Delete(n.children, i+1, i+2)
}

// Ascend visits the keys that are not below from, in order, until fn returns false. The key and the item
// are valid during the call; fn must not change the tree.
func (t *Tree) Ascend(from []byte, fn func(key []byte, it *Item) bool) {
	if t.root != nil {
		var key []byte
		t.root.ascend(from, &key, fn)
	}
}

func (n *node) ascend(from []byte, key *[]byte, fn func([]byte, *Item) bool) bool {
	if n.children == nil {
		i := 0
		if len(from) > 0 {
			i, _ = n.find(from)
		}
		return n.eachFrom(i, key, fn)
	}
	for i := n.childOf(from); i < len(n.children); i++ {
		if !n.children[i].node.ascend(from, key, fn) {
			return false
		}
		from = nil
	}
	return true
}

// EachDue visits the live keys that expire at now or earlier, dated ones at date, in order, until fn returns false.
func (t *Tree) EachDue(now, date uint64, fn func(key []byte, it *Item) bool) {
	if t.root != nil {
		var key []byte
		t.root.eachDue(now, date, &key, fn)
	}
}

func (n *node) eachDue(now, date uint64, key *[]byte, fn func([]byte, *Item) bool) bool {
	if !n.mins.dueAt(now, date) {
		return true
	}
	for i := range n.children {
		if n.children[i].mins.dueAt(now, date) && !n.children[i].node.eachDue(now, date, key, fn) {
			return false
		}
	}
	return n.each(key, func(key []byte, it *Item) bool {
		return !it.mins().dueAt(now, date) || fn(key, it)
	})
}

// OldestDead returns the tombstone with the lowest offset, which must exist. It builds the name in key. The item is
// valid until the tree changes.
func (t *Tree) OldestDead(key []byte) ([]byte, *Item) {
	n := t.root
	for n.children != nil {
		n = n.children[slices.IndexFunc(n.children, func(k branch) bool { return k.mins.dead == n.mins.dead })].node
	}
	i := slices.IndexFunc(n.items, func(it Item) bool { return it.Dead && it.Offset == n.mins.dead })
	return n.appendKey(key[:0], i), &n.items[i]
}

// CommonPrefix returns the length of the prefix that a and b share.
func CommonPrefix[A, B string | []byte](a A, b B) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// separator returns the shortest key that is above all of left, and not above right.
func separator(left, right []byte) string {
	return strings.Clone(string(right[:CommonPrefix(left, right)+1]))
}
