package btree

// Builder builds a tree from sorted keys: first a row of nearly full leaves, then the levels above them. It takes a
// quarter of the time of inserting the keys one by one.
type Builder struct {
	leaf   leafWriter
	level  []branch // the leaves so far
	last   []byte   // the last key of the leaf before
	opened []byte   // the first key of the one that is being filled
	bytes  int      // of the leaves so far
}

// Add appends a key above all that came before.
func (b *Builder) Add(key []byte, it *Item) {
	if n := len(b.leaf.items); n >= leafFill || (n > 0 && len(b.leaf.full)+len(key) > leafBytesMax) {
		b.close()
	}
	if len(b.leaf.items) == 0 {
		b.opened = append(b.opened[:0], key...)
	}
	b.leaf.add(key, it)
}

// close ends a leaf.
func (b *Builder) close() {
	if len(b.leaf.items) == 0 {
		return
	}
	sep := ""
	if len(b.level) > 0 {
		sep = separator(b.last, b.opened)
	}
	b.last = append(b.last[:0], b.leaf.at(len(b.leaf.items)-1)...)
	n := b.leaf.leaf(0, KeyBytesMax)
	b.bytes += n.leafSize()
	b.level = append(b.level, branch{sep: sep, node: n, mins: n.mins})
}

// Tree finishes the tree and returns it.
func (b *Builder) Tree() Tree {
	b.close()
	if len(b.level) == 0 {
		return Tree{}
	}
	for len(b.level) > 1 {
		b.buildParents()
	}
	return Tree{root: b.level[0].node, bytes: b.bytes}
}

// buildParents makes the parents of the level's nodes. Each gets its share of them, so that none has one child alone.
func (b *Builder) buildParents() {
	parents := (len(b.level) + childrenFill - 1) / childrenFill
	var above []branch
	for i := range parents {
		from, to := i*len(b.level)/parents, (i+1)*len(b.level)/parents
		n := &node{children: append(make([]branch, 0, to-from), b.level[from:to]...)}
		sep := n.children[0].sep
		n.children[0].sep = ""
		n.separate()
		n.refresh()
		above = append(above, branch{sep: sep, node: n, mins: n.mins})
	}
	b.level = above
}
