package engine

import "ayder/internal/codec"

var patternPolicyKind = stateKind{
	name:        "retention by pattern",
	sections:    noSections, // a RetentionUpdate with the scope ByPattern
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{patternPoliciesTag, capturePatternPolicies, restorePatternPolicies},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const patternPoliciesTag = 18

// PatternPolicy is the policy of all present and future topics that match a glob.
type PatternPolicy struct {
	Glob string
	Policy
}

func (p PatternPolicy) glob() string { return p.Glob }

// PatternPolicies returns them all, by precedence. Any goroutine may ask, and none may change the list.
func (e *Engine) PatternPolicies() []PatternPolicy { return e.catalogue.byPattern.Load().all() }

// PolicyOfGlob returns the policy that was set for exactly this glob.
func (e *Engine) PolicyOfGlob(glob string) Policy {
	p, _ := e.catalogue.byPattern.Load().get(glob)
	return p.Policy
}

// PolicyByPattern returns what the patterns set for a topic of this name. For each limit, the first by precedence wins.
// Any goroutine may ask.
func (e *Engine) PolicyByPattern(name string) (found Policy) {
	for p := range e.catalogue.byPattern.Load().matching(name) {
		found = found.or(p.Policy)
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
	if u.change(Policy{}) == (Policy{}) {
		return nil
	}
	return e.catalogue.byPattern.Load().admit(u.Glob, "retention", owns)
}

func (e *Engine) changePatternPolicy(u *RetentionUpdate) {
	to := PatternPolicy{u.Glob, u.change(e.PolicyOfGlob(u.Glob))}
	e.catalogue.byPattern.Store(e.catalogue.byPattern.Load().with(to, to.Policy != Policy{}))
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
		if d.Failed() || !mayFollow(list, p.Glob) {
			return errPattern
		}
		list = append(list, p)
	}
	e.catalogue.byPattern.Store(newGlobTable(list))
	return nil
}
