package main

import (
	"fmt"
	"math"
	"strings"
)

// The ways to break the promise.
const (
	foreign     = "a message of another history is served"
	resurrected = "a deleted message is back"
	missing     = "an acknowledged message is missing"
	givenUp     = "a readable message is given up"
	unnamed     = "a lost message is not named"
	notMended   = "a message that the backup has is not brought back"
)

// verdict has, for each broken rule, the oldest write that shows it.
type verdict map[string]write

func (v verdict) add(rule string, w write) {
	if first, ok := v[rule]; !ok || w.index < first.index {
		v[rule] = w
	}
}

// judge compares what a server has with the ledger. left is what damage had left to the tools, nil if there was none,
// and said is their output. Naming a loss does not excuse it if the message could have been kept, and being unreadable
// does not excuse a loss that nobody named.
func (l *ledger) judge(got contents, left *survey, said string) verdict {
	v := verdict{}
	renamed := map[sum]bool{} // kept in a topic whose name was lost
	for p, s := range got.values {
		switch w, known := l.past[s]; {
		case l.live[p].sum == s:
		case known && p.topic != w.topic && p.partition == w.partition && p.offset == w.offset &&
			strings.Contains(said, "are kept in "+p.topic+"\n"):
			renamed[s] = true
		case !known || w.place != p:
			v.add(foreign, write{place: p})
		case left == nil:
			v.add(resurrected, w)
		}
	}
	for p, w := range l.live {
		switch {
		case got.values[p] == w.sum || (renamed[w.sum] && l.created[w.topic] >= left.gap()):
		case left == nil:
			v.add(missing, w)
		case left.mustKeep(w):
			v.add(givenUp, w)
		case !left.inUnprovenTail(w) && !l.named(w, left, said):
			v.add(unnamed, w)
		}
	}
	return v
}

// named reports whether a "lost:" line covers w. One that has no topic and offsets will do for a key,
// and for a topic whose name may be lost too.
func (l *ledger) named(w write, left *survey, said string) bool {
	for line := range strings.Lines(said) {
		var from place
		last := uint64(math.MaxUint64)
		n, _ := fmt.Sscanf(line, "lost: topic %s partition %d offsets %d to %d",
			&from.topic, &from.partition, &from.offset, &last)
		if n == 4 || (n == 3 && strings.Contains(line, " and later")) {
			if from.topic == w.topic && from.partition == w.partition && from.offset <= w.offset && w.offset <= last {
				return true
			}
		} else if strings.HasPrefix(line, "lost: ") && (w.isKey() || l.created[w.topic] >= left.gap()) {
			return true
		}
	}
	return false
}

// destroyed lists the writes that cannot be read, and of which the files show that they are missing.
func (l *ledger) destroyed(left *survey) (all []write) {
	for _, w := range l.live {
		if !left.values[w.sum] && !left.unsure[w.sum] && !left.inUnprovenTail(w) {
			all = append(all, w)
		}
	}
	return all
}

// mustKeepAny reports whether there is anything that the tools must keep.
func (l *ledger) mustKeepAny(left *survey) bool {
	for _, w := range l.live {
		if left.mustKeep(w) {
			return true
		}
	}
	return false
}
