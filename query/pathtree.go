package query

import (
	"slices"
	"strconv"
)

// PathTree is a node in the tree of requested paths. Each node has a name, except the root. It belongs to one decoder.
//
// A format walks the message and the tree together, so a field is looked up once, however many paths lead through it.
// Many siblings are kept in a map, because a message may have millions of members.
type PathTree struct {
	Name     string
	Index    int   // of the element that it leads to in an array, or -1
	Here     []int // places, in the list of paths, of those that end here
	Children []*PathTree
	Nth      int // of its parent's children

	named   map[string]*PathTree // children; nil: they are few
	indexed map[int]*PathTree
	last    visit
}

// childrenFew is how many children are looked through one by one.
const childrenFew = 16

// NewPathTree makes the tree of these paths.
func NewPathTree(paths []Path) *PathTree {
	root := &PathTree{Index: -1}
	for i, path := range paths {
		root.add(path, i)
	}
	return root
}

func (n *PathTree) add(path Path, place int) {
	if len(path) == 0 {
		n.Here = append(n.Here, place)
		return
	}
	name, index := cutSubscript(path[0])
	child := n.Member([]byte(name))
	if child == nil {
		child = &PathTree{Name: name, Index: index}
		n.append(child)
	}
	child.add(path[1:], place)
}

func (n *PathTree) append(child *PathTree) {
	child.Nth = len(n.Children)
	n.Children = append(n.Children, child)
	if len(n.Children) <= childrenFew {
		return
	}
	if n.named == nil {
		n.named, n.indexed = make(map[string]*PathTree), make(map[int]*PathTree)
		for _, c := range n.Children {
			n.named[c.Name], n.indexed[c.Index] = c, c
		}
	}
	n.named[child.Name], n.indexed[child.Index] = child, child
}

// arrayIndex is what a name says as an index, -1 where it is not written as one.
func arrayIndex(name string) int {
	i, err := strconv.Atoi(name)
	if err != nil || i < 0 || strconv.Itoa(i) != name {
		return -1
	}
	return i
}

// Member is the child of that name, nil if no path leads there.
func (n *PathTree) Member(name []byte) *PathTree {
	if n.named != nil {
		return n.named[string(name)]
	}
	for _, c := range n.Children {
		if string(name) == c.Name {
			return c
		}
	}
	return nil
}

// Element is the child of an index, nil if no path leads there.
func (n *PathTree) Element(index int) *PathTree {
	if n.indexed != nil {
		return n.indexed[index]
	}
	if i := slices.IndexFunc(n.Children, func(c *PathTree) bool { return c.Index == index }); i >= 0 {
		return n.Children[i]
	}
	return nil
}

// Finds are a message's values at the requested paths. If a member occurs twice, the last one wins entirely, so the
// values found in the first are cleared. Clearing costs no more than finding them did, however many paths lead there,
// because a message may have millions of members.
type Finds struct {
	values  []Value
	message uint64  // its number
	places  []int32 // that have got a value, in that order
}

// visit is the last value of a node.
type visit struct {
	message  uint64
	from, to int // what was found in it, in Finds.places
}

// Begin empties values, which are the next message's.
func (f *Finds) Begin(values []Value) {
	clear(values)
	f.values, f.places = values, f.places[:0]
	f.message++
}

// Set notes that the value of n is v.
func (f *Finds) Set(n *PathTree, v Value) {
	for _, place := range n.Here {
		if f.values[place].kind == Missing {
			f.places = append(f.places, int32(place))
		}
		f.values[place] = v
	}
}

// Enter is called before a value of n that may be one of several is looked into, Leave behind it.
func (f *Finds) Enter(n *PathTree) {
	if n.last.message == f.message {
		for _, place := range f.places[n.last.from:n.last.to] {
			f.values[place] = Value{}
		}
	}
	n.last = visit{f.message, len(f.places), len(f.places)}
}

// Leave ends what Enter has begun.
func (f *Finds) Leave(n *PathTree) { n.last.to = len(f.places) }
