package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/codec"
)

var patternPolicyKind = stateKind{
	name:        "retention by pattern",
	sections:    noSections, // a RetentionUpdate with the scope ByPattern
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{patternPoliciesTag, capturePatternPolicies, restorePatternPolicies},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const (
	patternPoliciesTag = 18

	patternPoliciesMax = 4096
	samePrefixMax      = 16 // patterns with the same text before their first star, which a topic tries one by one
)

// PatternPolicy is the policy of all present and future topics that match a glob.
type PatternPolicy struct {
	Glob string
	Policy
}

// patternPolicies is immutable, and nil while there are none. Every check of retention looks up every topic, so that
// costs a step for each length of a prefix, not for each pattern.
type patternPolicies struct {
	list     []PatternPolicy            // by precedence
	byPrefix map[string][]PatternPolicy // likewise
	lengths  []int                      // of the prefixes, longest first
}

func prefixOf(glob string) string {
	prefix, _ := CutGlob(glob)
	return prefix
}

func byPrecedence(a, b PatternPolicy) int {
	return cmp.Or(len(prefixOf(b.Glob))-len(prefixOf(a.Glob)), len(includedBy(b.Glob))-len(includedBy(a.Glob)),
		strings.Compare(includedBy(a.Glob), includedBy(b.Glob)), len(b.Glob)-len(a.Glob),
		strings.Compare(a.Glob, b.Glob))
}

// newPatternPolicies takes a list by precedence.
func newPatternPolicies(list []PatternPolicy) *patternPolicies {
	if len(list) == 0 {
		return nil
	}
	ps := &patternPolicies{list: list, byPrefix: map[string][]PatternPolicy{}}
	for _, p := range list {
		prefix := prefixOf(p.Glob)
		ps.byPrefix[prefix] = append(ps.byPrefix[prefix], p)
		ps.lengths = append(ps.lengths, len(prefix))
	}
	ps.lengths = slices.Compact(ps.lengths)
	return ps
}

// PatternPolicies returns them all, by precedence. Any goroutine may ask, and none may change the list.
func (e *Engine) PatternPolicies() []PatternPolicy {
	if ps := e.catalogue.byPattern.Load(); ps != nil {
		return ps.list
	}
	return nil
}

// PolicyOfGlob returns the policy that was set for exactly this glob.
func (e *Engine) PolicyOfGlob(glob string) Policy {
	list := e.PatternPolicies()
	if i, found := slices.BinarySearchFunc(list, PatternPolicy{Glob: glob}, byPrecedence); found {
		return list[i].Policy
	}
	return Policy{}
}

// PolicyByPattern returns what the patterns set for a topic of this name. For each limit, the longest text before the
// first star wins, and then the longest pattern. Exclusions only decide between those that are otherwise the same.
// Any goroutine may ask.
func (e *Engine) PolicyByPattern(name string) (found Policy) {
	ps := e.catalogue.byPattern.Load()
	if ps == nil || NamesDeadLetters(name) {
		return found
	}
	for _, n := range ps.lengths {
		if n > len(name) {
			continue
		}
		for _, p := range ps.byPrefix[name[:n]] {
			if MatchesGlob(p.Glob, name) {
				found = found.or(p.Policy)
			}
		}
	}
	return found
}

// InheritedPolicy is what applies to a topic of this name where it sets no limit itself. Any goroutine may ask.
func (e *Engine) InheritedPolicy(name string) Policy {
	return e.PolicyByPattern(name).or(e.DefaultPolicy())
}

// AdmitPatternPolicy refuses an update that would add a pattern beyond the limits. If owns is not nil, it tells a
// tenant's patterns, which may take half of what the others leave.
func (e *Engine) AdmitPatternPolicy(u *RetentionUpdate, owns func(glob string) bool) error {
	if u.change(Policy{}) == (Policy{}) || e.PolicyOfGlob(u.Glob) != (Policy{}) {
		return nil
	}
	list := e.PatternPolicies()
	var own, alike int
	for _, p := range list {
		if owns != nil && owns(p.Glob) {
			own++
		}
		if prefixOf(p.Glob) == prefixOf(u.Glob) {
			alike++
		}
	}
	switch {
	case len(list)+own >= patternPoliciesMax:
		return fmt.Errorf("at most %d patterns can have retention, and a tenant gets half of what the others leave",
			patternPoliciesMax)
	case alike >= samePrefixMax:
		return fmt.Errorf("at most %d patterns with retention can be the same up to their first star", samePrefixMax)
	}
	return nil
}

func (e *Engine) changePatternPolicy(u *RetentionUpdate) {
	list, to := slices.Clone(e.PatternPolicies()), PatternPolicy{u.Glob, u.change(e.PolicyOfGlob(u.Glob))}
	i, found := slices.BinarySearchFunc(list, to, byPrecedence)
	if found {
		list = slices.Delete(list, i, i+1)
	}
	if to.Policy != (Policy{}) {
		list = slices.Insert(list, i, to)
	}
	e.catalogue.byPattern.Store(newPatternPolicies(list))
}

// capturePatternPolicies encodes them by precedence.
//
//	extension 18  to the end: uvarint size | glob | ttl_ms u64 | max_bytes u64
func capturePatternPolicies(c *Capture) encoder {
	var list []PatternPolicy
	if c.includesCatalogue() {
		list = c.engine.PatternPolicies()
	}
	return func(dst []byte) []byte {
		for _, p := range list {
			dst = p.appendTo(appendPrefixed(dst, p.Glob))
		}
		return dst
	}
}

func restorePatternPolicies(e *Engine, d *codec.Reader) error {
	var list []PatternPolicy
	for d.Len() > 0 {
		p := PatternPolicy{string(d.Prefixed()), readPolicy(d)}
		if d.Failed() || !ValidGlob(p.Glob) || (len(list) > 0 && byPrecedence(list[len(list)-1], p) >= 0) {
			return errPattern
		}
		list = append(list, p)
	}
	e.catalogue.byPattern.Store(newPatternPolicies(list))
	return nil
}
