package engine

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
)

// A group keeps its members' patterns when they leave, as it keeps their offsets. It counts as a reader of every topic
// that they match, so it has a lag and losses there before its first commit. Nothing is stored for a topic until its
// floor moves: see MarkStarts.
//
// The patterns of a membership are one definition, which has no runner.

// patternsName, and a membership's key, is the name of that definition.
const patternsName = "/patterns:"

const (
	storedPatternsMax  = 2 * groupPatternsMax // of a membership
	patternGroupsMax   = coordinatedGroupsMax // memberships with stored patterns
	patternGroupsBytes = 4 << 20              // of all their definitions
)

// ErrPatternsFull says that a group's patterns are not stored.
var ErrPatternsFull = errors.New("the server stores the patterns of too many groups")

// StoredPattern is a pattern that a group reads, whether or not a member has it now. It is immutable.
type StoredPattern struct {
	Pattern
	After     uint32 // topics with higher ids were created after the group began
	principal string // of all members that have had it; empty if they had none, or several
}

// storedPatternJSON is the stored form.
type storedPatternJSON struct {
	Glob      string   `json:"glob"`
	Within    []string `json:"within"`
	After     uint32   `json:"after"`
	Principal string   `json:"principal,omitempty"`
}

// patternsKey returns the key of the membership whose patterns d holds.
func (d *Definition) patternsKey() (string, bool) {
	key, has := strings.CutPrefix(d.Name, patternsName)
	return key, has && d.Kind == EpochsKind
}

func patternsDefinition(key string, list []*StoredPattern) *Definition {
	d := &Definition{Kind: EpochsKind, Name: patternsName + key}
	var stored []storedPatternJSON
	for _, p := range list {
		stored = append(stored, storedPatternJSON{p.Glob, p.Within, p.After, p.principal})
	}
	if len(stored) > 0 {
		d.Body, _ = json.Marshal(stored) // cannot fail
	}
	return d
}

// readPatterns sets d.patterns, and reports whether the body is as it should be.
func (d *Definition) readPatterns() bool {
	if _, has := d.patternsKey(); !has || len(d.Body) == 0 {
		return true
	}
	var stored []storedPatternJSON
	err := json.Unmarshal(d.Body, &stored)
	for _, p := range stored {
		d.patterns = append(d.patterns, &StoredPattern{Pattern{Glob: p.Glob, Within: p.Within}, p.After, p.Principal})
	}
	return err == nil && !slices.ContainsFunc(d.patterns, func(p *StoredPattern) bool { return !p.valid() })
}

// patternIndex finds the stored patterns by group, and by what they may match. It is built at its first use, so that a
// replay builds none.
type patternIndex struct {
	asOf        uint64 // index of a frame; it differs from that of every earlier patternIndex
	count, size int    // of the definitions and their bodies

	build    sync.Once
	byGroup  map[string][]*Definition
	byPrefix map[string][]groupPattern // by each of Within, without its star
}

type groupPattern struct {
	group   string
	pattern *StoredPattern
}

var noPatterns patternIndex

// countPatterns is called once the list is complete, or a definition with patterns has changed.
func (ds *Definitions) countPatterns() {
	ds.patterns = &patternIndex{asOf: ds.asOf}
	for _, d := range ds.list {
		if d.patterns != nil {
			ds.patterns.count++
			ds.patterns.size += len(d.Body)
		}
	}
}

func (ds *Definitions) patternCounts() (count, size int) {
	if ds == nil || ds.patterns == nil {
		return 0, 0
	}
	return ds.patterns.count, ds.patterns.size
}

func (e *Engine) patternIndex() *patternIndex {
	ds := e.Definitions()
	if count, _ := ds.patternCounts(); count == 0 {
		return &noPatterns
	}
	x := ds.patterns
	x.build.Do(func() {
		x.byGroup, x.byPrefix = map[string][]*Definition{}, map[string][]groupPattern{}
		for _, d := range ds.list {
			x.add(d)
		}
	})
	return x
}

func (x *patternIndex) add(d *Definition) {
	key, has := d.patternsKey()
	if !has {
		return
	}
	group := NameOf(key)
	x.byGroup[group] = append(x.byGroup[group], d)
	for _, p := range d.patterns {
		for _, names := range p.Within {
			prefix, _ := CutGlob(names)
			x.byPrefix[prefix] = append(x.byPrefix[prefix], groupPattern{group, p})
		}
	}
}

// PatternGroups yields the groups that have stored patterns, in no particular order. Any goroutine may ask.
func (e *Engine) PatternGroups(yield func(group string) bool) {
	for group := range e.patternIndex().byGroup {
		if !yield(group) {
			return
		}
	}
}

// PatternsOf returns a group's stored patterns. Any goroutine may ask.
func (e *Engine) PatternsOf(group string) (all []*StoredPattern) {
	for _, d := range e.patternIndex().byGroup[group] {
		all = append(all, d.patterns...)
	}
	return all
}

// MatchedBy reports whether a stored pattern of a group matches t. Any goroutine may ask.
func (e *Engine) MatchedBy(t *Topic, group string) bool {
	matches := func(p *StoredPattern) bool { return p.Matches(t.Name()) }
	return slices.ContainsFunc(e.patternIndex().byGroup[group], func(d *Definition) bool {
		return slices.ContainsFunc(d.patterns, matches)
	})
}

// patternReaders returns the groups whose stored patterns match t: the first partialReadersMax by name. The list must
// not be changed.
func (e *Engine) patternReaders(t *Topic) []string {
	x := e.patternIndex()
	if x.count == 0 {
		return nil
	}
	r := t.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.matchedAsOf == x.asOf {
		return r.matched
	}
	r.matched, r.matchedAsOf = nil, x.asOf
	for size := range len(t.Name()) + 1 {
		for _, g := range x.byPrefix[t.Name()[:size]] {
			i, has := slices.BinarySearch(r.matched, g.group)
			if !has && i < partialReadersMax && g.pattern.Matches(t.Name()) {
				r.matched = slices.Insert(r.matched, i, g.group)[:min(len(r.matched)+1, partialReadersMax)]
			}
		}
	}
	return r.matched
}

// StorePatterns makes sure that the patterns of m's members are stored. Errors: ErrPatternsFull, and those of open.
func (g *Memberships) StorePatterns(open Opener, m *Membership) (Change, error) {
	d := g.patternsToStore(m)
	if d == nil {
		return Change{}, nil
	}
	if !g.hasRoomFor(d) {
		return Change{}, ErrPatternsFull
	}
	return g.define(open, d)
}

// LacksRoomForPatterns reports whether StorePatterns would return ErrPatternsFull.
func (g *Memberships) LacksRoomForPatterns(m *Membership) bool {
	d := g.patternsToStore(m)
	return d != nil && !g.hasRoomFor(d)
}

// patternsToStore returns nil if m's definition is up to date.
//
// A pattern that no member has gives way to a later one that differs only in its rights or exclusions. Other rights
// count only with the same principal, since another token's member says nothing about the one that is absent.
func (g *Memberships) patternsToStore(m *Membership) *Definition {
	var old []*StoredPattern
	if d := g.engine.Definitions().Find(EpochsKind, patternsName+m.name); d != nil {
		old = d.patterns
	}
	all, live := slices.Clone(old), m.patterns()
	for _, a := range m.members {
		if a.Pattern == nil {
			continue
		}
		if i := slices.IndexFunc(all, func(s *StoredPattern) bool { return s.Equal(a.Pattern) }); i < 0 {
			all = append(all, &StoredPattern{*a.Pattern, g.readsAfter(a.Pattern, old), a.Principal})
		} else if s := all[i]; s.principal != "" && s.principal != a.Principal {
			all[i] = &StoredPattern{Pattern: s.Pattern, After: s.After}
		}
	}
	inUse := func(p *StoredPattern) bool { return slices.ContainsFunc(live, p.Equal) }
	var kept []*StoredPattern
	for i, p := range all {
		replaces := func(later *StoredPattern) bool {
			return p.isVariantOf(&later.Pattern) && slices.ContainsFunc(m.members, func(a Member) bool {
				sameToken := a.Principal != "" && a.Principal == p.principal
				return later.Equal(a.Pattern) && (sameToken || slices.Equal(later.Within, p.Within))
			})
		}
		fits := len(kept)+len(all)-i <= storedPatternsMax
		if inUse(p) || (fits && !slices.ContainsFunc(all[i+1:], replaces)) {
			kept = append(kept, p)
		}
	}
	if slices.Equal(kept, old) {
		return nil
	}
	return patternsDefinition(m.name, kept)
}

func (p *Pattern) isVariantOf(other *Pattern) bool {
	return includedBy(p.Glob) == includedBy(other.Glob) && p.mayOverlap(other)
}

// readsAfter returns After for a new pattern. Other exclusions do not make the group begin again.
func (g *Memberships) readsAfter(p *Pattern, old []*StoredPattern) uint32 {
	after := g.engine.catalogue.topics().last
	for _, s := range old {
		if s.Glob != p.Glob && s.isVariantOf(p) {
			after = min(after, s.After)
		}
	}
	return after
}

// hasRoomFor counts a tenant's own definitions twice, like usedFor.
func (g *Memberships) hasRoomFor(d *Definition) bool {
	ds := g.engine.Definitions()
	count, size := ds.patternCounts()
	key, _ := d.patternsKey()
	if tag := tagOf(key); tag != "" {
		for _, other := range ds.All() {
			if other.patterns != nil && strings.HasSuffix(other.Name, tag) {
				count++
				size += len(other.Body)
			}
		}
	}
	if old := ds.Find(d.Kind, d.Name); old != nil {
		return len(d.Body) <= len(old.Body) || size-len(old.Body)+len(d.Body) <= patternGroupsBytes
	}
	return count < patternGroupsMax && size+len(d.Body) <= patternGroupsBytes
}

// ForgetPatterns deletes some of a group's stored patterns for which doomed is true, unless a member has them. It is
// to be called until nothing changes. Errors are those of open.
//
// runs says that the pattern's group has members. Those of another tenant's group of that name do not count.
func (g *Memberships) ForgetPatterns(
	open Opener, group string, doomed func(p *Pattern, runs bool) bool,
) (Change, error) {
	for _, d := range g.engine.patternIndex().byGroup[group] {
		key, _ := d.patternsKey()
		m := g.Get([]byte(key))
		kept := slices.DeleteFunc(slices.Clone(d.patterns), func(p *StoredPattern) bool {
			if m != nil {
				return m.gains(&p.Pattern) && doomed(&p.Pattern, true)
			}
			readers, _ := g.Reading(group, p.Set())
			return doomed(&p.Pattern, len(readers) > 0)
		})
		if len(kept) < len(d.patterns) {
			return g.define(open, patternsDefinition(key, kept))
		}
	}
	return Change{}, nil
}

func (g *Memberships) define(open Opener, d *Definition) (Change, error) {
	c := &g.engine.catalogue
	if b := c.Defining(); b != nil {
		return Change{Pending: b}, nil
	}
	b, err := c.Define(open, d)
	if err != nil {
		return Change{}, err
	}
	return Change{Made: b}, nil
}
