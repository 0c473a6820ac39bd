package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Problem is one thing that is wrong.
type Problem struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	Node     string   `json:"node_id,omitempty"` // empty: the cluster as a whole
	Subject  string   `json:"subject,omitempty"` // which runner, pipeline, group, certificate or cluster
	Reason   string   `json:"reason"`            // it names the subject, but not the node
	Advice   string   `json:"advice"`
}

// List is a bounded list of problems. The zero List is empty.
type List struct {
	Problems []Problem    `json:"problems"`
	Counts   map[Kind]int `json:"counts"` // with those that are not listed
	// Prefixed says that the token has a prefix, so that the runners and pipelines of others are missing.
	Prefixed bool `json:"prefixed"`
}

// Add counts a problem, and lists it unless there are many of its kind. It sets the severity.
func (l *List) Add(p Problem) {
	l.count(p.Kind, 1)
	if l.Counts[p.Kind] > ListedMax {
		return
	}
	p.Severity = Kinds[p.Kind.rank()].Severity
	if len(p.Reason) > reasonBytesMax {
		p.Reason = strings.ToValidUTF8(p.Reason[:reasonBytesMax], "") + "…"
	}
	l.Problems = append(l.Problems, p)
}

func (l *List) count(k Kind, n int) {
	if l.Counts == nil {
		l.Counts = map[Kind]int{}
	}
	l.Counts[k] += n
}

// mergeNodeProblems adds what only a node itself can know. ListedMax holds for each node, so that none hides another.
func (l *List) mergeNodeProblems(node string, own *List) {
	l.Prefixed = l.Prefixed || own.Prefixed
	for _, p := range own.Problems {
		if !p.Kind.surveyed() {
			p.Node = node
			l.Problems = append(l.Problems, p)
		}
	}
	for kind, n := range own.Counts {
		if !kind.surveyed() {
			l.count(kind, n)
		}
	}
}

// sorted puts the worst first, and leaves no field null in JSON.
func (l *List) sorted() *List {
	slices.SortStableFunc(l.Problems, func(a, b Problem) int { return cmp.Compare(a.Kind.rank(), b.Kind.rank()) })
	if l.Problems == nil {
		l.Problems, l.Counts = []Problem{}, map[Kind]int{}
	}
	return l
}

// KeepNodesOnly removes the problems that do not have ScopeNodes.
func (l *List) KeepNodesOnly() {
	l.Problems = slices.DeleteFunc(l.Problems, func(p Problem) bool { return !p.Kind.concernsNodes() })
	maps.DeleteFunc(l.Counts, func(k Kind, _ int) bool { return !k.concernsNodes() })
}

// remove takes listed problems out, also of the counts.
func (l *List) remove(match func(Problem) bool) {
	l.Problems = slices.DeleteFunc(l.Problems, func(p Problem) bool {
		if !match(p) {
			return false
		}
		l.count(p.Kind, -1)
		return true
	})
	maps.DeleteFunc(l.Counts, func(_ Kind, n int) bool { return n <= 0 })
}

// Omitted is how many problems are counted but not listed.
func (l *List) Omitted() int {
	total := 0
	for _, n := range l.Counts {
		total += n
	}
	return max(total-len(l.Problems), 0)
}

// Wrong is how many problems there are, listed or not, without notices.
func (l *List) Wrong() (n int) {
	listed, isNotice := map[Kind]int{}, map[Kind]bool{}
	for _, p := range l.Problems {
		listed[p.Kind]++
		if p.Severity == Notice {
			isNotice[p.Kind] = true
		} else {
			n++
		}
	}
	for kind, count := range l.Counts {
		if !isNotice[kind] {
			n += max(count-listed[kind], 0)
		}
	}
	return n
}
