package engine

import (
	"slices"
	"sync"
)

// topicReaders is the groups that have committed in any partition of a topic. The loops of all its partitions change
// it, each at its own pace, so only decisions and answers may depend on it, and never what applying a frame does.
type topicReaders struct {
	mu      sync.Mutex
	commits map[string]int // by group: the partitions in which it has an offset

	partial   []string // see PartialReaders; it is replaced, never changed
	partialOf int      // the number of partitions for which partial holds; 0: it is out of date

	matched     []string // see patternReaders; it is replaced, never changed
	matchedAsOf uint64   // that of the patternIndex for which matched holds
}

// countReader notes that a group has got its first offset in p (1), or that it has none any more (-1).
func (p *Partition) countReader(name []byte, change int) {
	t := p.owner.engine.catalogue.get(p.stream.Topic)
	if t == nil {
		return
	}
	r := t.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.commits == nil {
		r.commits = map[string]int{}
	}
	before := r.commits[string(name)]
	after := before + change
	if after == 0 {
		delete(r.commits, string(name))
	} else {
		r.commits[string(name)] = after
	}
	if min(before, after) == 0 || max(before, after) >= r.partialOf {
		r.partialOf = 0
	}
}

// HasReaders reports whether any group has committed in the topic. Any goroutine may ask.
func (t *Topic) HasReaders() bool {
	t.readers.mu.Lock()
	defer t.readers.mu.Unlock()
	return len(t.readers.commits) > 0
}

// ReadBy reports whether a group has committed in any partition of the topic. Any goroutine may ask.
func (t *Topic) ReadBy(group string) bool {
	t.readers.mu.Lock()
	defer t.readers.mu.Unlock()
	return t.readers.commits[group] > 0
}

// IsRead reports whether any group has committed in t, or has a stored pattern that matches. Any goroutine may ask.
func (e *Engine) IsRead(t *Topic) bool { return t.HasReaders() || len(e.patternReaders(t)) > 0 }

// Reads reports whether a group has committed in t, or has a stored pattern that matches. Any goroutine may ask.
func (e *Engine) Reads(group string, t *Topic) bool { return t.ReadBy(group) || e.MatchedBy(t, group) }

// MayLackOffsets returns the groups that read t, but perhaps have no offset in some partition: its PartialReaders, and
// then the groups with a pattern. The list must not be changed. Any goroutine may ask.
func (e *Engine) MayLackOffsets(t *Topic) []string {
	partial, matched := t.PartialReaders(), e.patternReaders(t)
	if len(partial) == 0 {
		return matched
	}
	all := slices.Clip(partial)
	for _, group := range matched {
		if _, has := slices.BinarySearch(partial, group); !has {
			all = append(all, group)
		}
	}
	return all
}

// PartialReaders returns the groups that have committed in some partitions of the topic but not in all: the first
// partialReadersMax by name. The list must not be changed. Any goroutine may ask.
func (t *Topic) PartialReaders() []string {
	if len(t.partitions) == 1 {
		return nil
	}
	r := t.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.partialOf == len(t.partitions) {
		return r.partial
	}
	r.partial, r.partialOf = nil, len(t.partitions)
	for name, commits := range r.commits {
		if commits >= len(t.partitions) {
			continue
		}
		if i, _ := slices.BinarySearch(r.partial, name); i < partialReadersMax {
			r.partial = slices.Insert(r.partial, i, name)[:min(len(r.partial)+1, partialReadersMax)]
		}
	}
	return r.partial
}
