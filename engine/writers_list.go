package engine

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"
)

// writerChunkMax is the most writers that one change copies or moves.
const writerChunkMax = 128

// WriterList is writers by name. They are kept in chunks, so that a snapshot shares them and a change copies only one.
type WriterList struct {
	chunks []writerChunk
}

type writerChunk struct {
	writers []Writer // never empty
	shared  bool     // a snapshot has writers, so they must be copied before they change
}

func (l WriterList) snapshot() WriterList {
	for i := range l.chunks {
		l.chunks[i].shared = true
	}
	return WriterList{slices.Clone(l.chunks)}
}

// compareJoined compares name with prefix+rest, which it does not allocate.
func compareJoined(name, prefix, rest string) int {
	n := min(len(name), len(prefix))
	return cmp.Or(strings.Compare(name[:n], prefix), strings.Compare(name[n:], rest))
}

// find returns where the writer named prefix+rest is, or belongs. i may be the length of the last chunk.
func (l WriterList) find(prefix, rest string) (chunk, i int, found bool) {
	if len(l.chunks) == 0 {
		return 0, 0, false
	}
	chunk = sort.Search(len(l.chunks)-1, func(c int) bool {
		writers := l.chunks[c].writers
		return compareJoined(writers[len(writers)-1].Name, prefix, rest) >= 0
	})
	writers := l.chunks[chunk].writers
	i = sort.Search(len(writers), func(i int) bool { return compareJoined(writers[i].Name, prefix, rest) >= 0 })
	return chunk, i, i < len(writers) && compareJoined(writers[i].Name, prefix, rest) == 0
}

// get returns the writer named prefix+rest, or the zero one.
func (l WriterList) get(prefix, rest string) Writer {
	if chunk, i, found := l.find(prefix, rest); found {
		return l.chunks[chunk].writers[i]
	}
	return Writer{}
}

// hasAny reports whether a name begins with prefix.
func (l WriterList) hasAny(prefix string) bool {
	chunk, i, _ := l.find(prefix, "")
	return len(l.chunks) > 0 && i < len(l.chunks[chunk].writers) &&
		strings.HasPrefix(l.chunks[chunk].writers[i].Name, prefix)
}

// All yields the writers in order.
func (l WriterList) All(yield func(Writer) bool) { l.With("", "")(yield) }

// With yields the writers whose names begin with prefix and sort after the given name, in order.
func (l WriterList) With(prefix, after string) iter.Seq[Writer] {
	return func(yield func(Writer) bool) {
		chunk, first, _ := l.find(max(prefix, after), "")
		for _, c := range l.chunks[chunk:] {
			for _, w := range c.writers[first:] {
				if w.Name != after && (!strings.HasPrefix(w.Name, prefix) || !yield(w)) {
					return
				}
			}
			first = 0
		}
	}
}

// put stores w, or deletes it if its position is empty. It returns by how many writers the list has grown.
func (l *WriterList) put(w Writer) (added int) {
	chunk, i, found := l.find(w.Name, "")
	if !found && w.Position == "" {
		return 0
	}
	if len(l.chunks) == 0 {
		l.chunks = []writerChunk{{}}
	}
	c := &l.chunks[chunk]
	if c.shared || len(c.writers) < cap(c.writers)/4 {
		*c = writerChunk{writers: slices.Clone(c.writers)}
	}
	switch {
	case w.Position == "":
		c.writers, added = slices.Delete(c.writers, i, i+1), -1
	case found:
		c.writers[i] = w
	default:
		c.writers, added = slices.Insert(c.writers, i, w), 1
	}
	if n := len(c.writers); n == 0 {
		l.chunks = slices.Delete(l.chunks, chunk, chunk+1)
	} else if n > writerChunkMax {
		upper := writerChunk{writers: slices.Clone(c.writers[n/2:])}
		c.writers = slices.Clone(c.writers[:n/2])
		l.chunks = slices.Insert(l.chunks, chunk+1, upper)
	}
	return added
}
