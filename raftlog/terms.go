package raftlog

import (
	"slices"
	"sync"
	"sync/atomic"
)

// commandTerms remembers the terms of the commands that were stored or read, so that raft can ask for them without a
// read. Terms seldom change, so a few runs cover millions of entries.
type commandTerms struct {
	cuts atomic.Uint64 // how often the log was truncated; written under mu

	mu   sync.RWMutex
	runs []termRun // in the order in which they began
}

// termRun says that all entries from first to last are commands of one term.
type termRun struct{ first, last, term uint64 }

// of returns the term of the entry at index, if that is known to be a command.
func (c *commandTerms) of(index uint64) (term uint64, known bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, r := range slices.Backward(c.runs) {
		if r.first <= index && index <= r.last {
			return r.term, true
		}
	}
	return 0, false
}

// add notes a command. cuts is from before it was read: after a truncation, another entry may have its index.
func (c *commandTerms) add(index, term, cuts uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cuts != c.cuts.Load() {
		return
	}
	for i, r := range slices.Backward(c.runs) {
		if r.term == term && r.first <= index && index <= r.last+1 {
			c.runs[i].last = max(r.last, index)
			return
		}
	}
	if len(c.runs) == termRunsMax {
		c.runs = slices.Delete(c.runs, 0, 1)
	}
	c.runs = append(c.runs, termRun{index, index, term})
}

// truncate forgets the entries from index on. They must have left the log already.
func (c *commandTerms) truncate(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cuts.Add(1)
	c.runs = slices.DeleteFunc(c.runs, func(r termRun) bool { return r.first >= index })
	for i := range c.runs {
		c.runs[i].last = min(c.runs[i].last, index-1)
	}
}
