package engine

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
)

const (
	globsMax      = 4096 // in one table
	samePrefixMax = 16   // patterns with the same text before their first star, which a topic tries one by one
)

// globbed is a setting of all present and future topics that match a glob.
type globbed interface{ glob() string }

// globTable is immutable, and nil while it is empty. Every check of retention looks up every topic, so that costs a
// step for each length of a prefix, not for each pattern.
type globTable[T globbed] struct {
	list     []T            // by precedence
	byPrefix map[string][]T // likewise
	lengths  []int          // of the prefixes, longest first
}

func prefixOf(glob string) string {
	prefix, _ := CutGlob(glob)
	return prefix
}

// byPrecedence puts the longest text before the first star first, and then the longest pattern. Exclusions only decide
// between those that are otherwise the same.
func byPrecedence(a, b string) int {
	return cmp.Or(len(prefixOf(b))-len(prefixOf(a)), len(includedBy(b))-len(includedBy(a)),
		strings.Compare(includedBy(a), includedBy(b)), len(b)-len(a), strings.Compare(a, b))
}

// newGlobTable takes a list by precedence.
func newGlobTable[T globbed](list []T) *globTable[T] {
	if len(list) == 0 {
		return nil
	}
	g := &globTable[T]{list: list, byPrefix: map[string][]T{}}
	for _, p := range list {
		prefix := prefixOf(p.glob())
		g.byPrefix[prefix] = append(g.byPrefix[prefix], p)
		g.lengths = append(g.lengths, len(prefix))
	}
	g.lengths = slices.Compact(g.lengths)
	return g
}

func (g *globTable[T]) all() []T {
	if g == nil {
		return nil
	}
	return g.list
}

func (g *globTable[T]) search(glob string) (i int, found bool) {
	return slices.BinarySearchFunc(g.all(), glob, func(p T, glob string) int { return byPrecedence(p.glob(), glob) })
}

// get returns the setting of exactly this glob.
func (g *globTable[T]) get(glob string) (p T, found bool) {
	i, found := g.search(glob)
	if found {
		p = g.list[i]
	}
	return p, found
}

// with returns a copy in which p replaces the setting of its glob. Unless keep is set, that is only removed.
func (g *globTable[T]) with(p T, keep bool) *globTable[T] {
	list := slices.Clone(g.all())
	i, found := g.search(p.glob())
	if found {
		list = slices.Delete(list, i, i+1)
	}
	if keep {
		list = slices.Insert(list, i, p)
	}
	return newGlobTable(list)
}

// matching yields the settings for a topic of this name, by precedence.
func (g *globTable[T]) matching(name string) iter.Seq[T] {
	return func(yield func(T) bool) {
		if g == nil || NamesDeadLetters(name) {
			return
		}
		for _, n := range g.lengths {
			if n > len(name) {
				continue
			}
			for _, p := range g.byPrefix[name[:n]] {
				if MatchesGlob(p.glob(), name) && !yield(p) {
					return
				}
			}
		}
	}
}

// admit refuses a new glob beyond the limits. If owns is not nil, it tells a tenant's patterns, which may take half of
// what the others leave. setting names what the table holds.
func (g *globTable[T]) admit(glob, setting string, owns func(glob string) bool) error {
	if _, found := g.search(glob); found {
		return nil
	}
	var own, alike int
	for _, p := range g.all() {
		if owns != nil && owns(p.glob()) {
			own++
		}
		if prefixOf(p.glob()) == prefixOf(glob) {
			alike++
		}
	}
	switch {
	case len(g.all())+own >= globsMax:
		return fmt.Errorf("at most %d patterns can have %s, and a tenant gets half of what the others leave",
			globsMax, setting)
	case alike >= samePrefixMax:
		return fmt.Errorf("at most %d patterns with %s can be the same up to their first star", samePrefixMax, setting)
	}
	return nil
}

// mayFollow reports whether a list by precedence can go on with that glob.
func mayFollow[T globbed](list []T, glob string) bool {
	return ValidGlob(glob) && (len(list) == 0 || byPrecedence(list[len(list)-1].glob(), glob) < 0)
}
