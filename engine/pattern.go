package engine

import (
	"errors"
	"slices"
	"strings"

	"ayder/internal/codec"
)

// Pattern stands for the topics whose names match a glob, as far as one token may read them. It is immutable.
//
// It has the token's rights in it because the log knows no tokens, and every leader must match new topics alike.
type Pattern struct {
	Glob   string   // a ValidGlob
	Within []string // names, and prefixes with a star behind them; sorted, at least one
}

const (
	wildcard  = "*"
	exclusion = ",-" // begins a glob of names to leave out
)

var errPattern = errors.New("invalid pattern")

// ValidGlob reports whether text is a topic's name, in which a star stands for any run of characters. One with a star
// may go on with exclusions, as in "orders.*,-orders.dlq,-*.test".
func ValidGlob(text string) bool {
	for part := range strings.SplitSeq(text, exclusion) {
		if !ValidName(strings.ReplaceAll(part, wildcard, "a")) {
			return false
		}
	}
	included, excludes := CutExclusions(text)
	return len(text) <= NameBytesMax && (!excludes || strings.Contains(included, wildcard))
}

// CutExclusions returns a glob without its exclusions, and whether it had any.
func CutExclusions(glob string) (included string, excludes bool) {
	included, _, excludes = strings.Cut(glob, exclusion)
	return included, excludes
}

func includedBy(glob string) string {
	included, _ := CutExclusions(glob)
	return included
}

// CutGlob returns what all names begin with that match a glob, and whether they may go on after that.
func CutGlob(glob string) (prefix string, goesOn bool) {
	prefix, _, goesOn = strings.Cut(glob, wildcard)
	return prefix, goesOn
}

// MatchesGlob reports whether a name matches a glob, and none of its exclusions.
func MatchesGlob(glob, name string) bool {
	part, rest, more := strings.Cut(glob, exclusion)
	matches := matchesStars(part, name)
	for matches && more {
		part, rest, more = strings.Cut(rest, exclusion)
		matches = !matchesStars(part, name)
	}
	return matches
}

// matchesStars needs no backtracking, since the first place for each piece leaves the most for the others.
func matchesStars(glob, name string) bool {
	piece, glob, more := strings.Cut(glob, wildcard)
	name, found := strings.CutPrefix(name, piece)
	if !more {
		return found && name == ""
	}
	for found {
		if piece, glob, more = strings.Cut(glob, wildcard); !more {
			return strings.HasSuffix(name, piece)
		}
		_, name, found = strings.Cut(name, piece)
	}
	return false
}

// NamesDeadLetters reports whether a name ends like those of deriveDeadTopic. No pattern matches such a topic: its
// messages are copies, and the right to it does not follow from its name.
func NamesDeadLetters(name string) bool {
	return strings.HasSuffix(name, deadSuffix) ||
		(len(name) == NameBytesMax-1 && strings.HasSuffix(name, deadSuffix[:len(deadSuffix)-1]))
}

// Matches reports whether the pattern has a topic of that name. A nil pattern has none.
func (p *Pattern) Matches(topic string) bool {
	return p != nil && MatchesGlob(p.Glob, topic) && !NamesDeadLetters(topic) && p.reaches(topic)
}

func (p *Pattern) reaches(name string) bool {
	return slices.ContainsFunc(p.Within, func(names string) bool { return matchesStars(names, name) })
}

// mayOverlap is false only if no name matches both. Of two prefixes that share names, one begins with the other.
func (p *Pattern) mayOverlap(other *Pattern) bool {
	return slices.ContainsFunc(p.Within, other.reaches) || slices.ContainsFunc(other.Within, p.reaches)
}

// Equal reports whether both have the same glob and rights, or are nil.
func (p *Pattern) Equal(other *Pattern) bool {
	return p == other || (p != nil && other != nil && p.Glob == other.Glob && slices.Equal(p.Within, other.Within))
}

func (p *Pattern) valid() bool {
	invalid := func(names string) bool { return !ValidGlob(names) }
	return ValidGlob(p.Glob) && len(p.Within) > 0 && !slices.ContainsFunc(p.Within, invalid)
}

// appendTo encodes the pattern as docs/FORMAT.md specifies, and nil as nothing.
func (p *Pattern) appendTo(dst []byte) []byte {
	if p == nil {
		return dst
	}
	return appendPrefixed(appendPrefixed(dst, p.Glob), strings.Join(p.Within, " "))
}

func readPattern(d *codec.Reader) *Pattern {
	return &Pattern{Glob: string(d.Prefixed()), Within: strings.Split(string(d.Prefixed()), " ")}
}

// TopicSet is some names of topics, which need not exist.
type TopicSet struct {
	Has   func(topic string) bool
	meets func(*Pattern) bool // nil: a pattern counts only by the topics that it has matched
}

// SetOf returns the set of sorted names.
func SetOf(topics ...string) TopicSet {
	has := func(topic string) bool {
		_, found := slices.BinarySearch(topics, topic)
		return found
	}
	return TopicSet{has, func(p *Pattern) bool { return slices.ContainsFunc(topics, p.Matches) }}
}

// Set returns the names that match.
func (p *Pattern) Set() TopicSet { return TopicSet{p.Matches, p.mayOverlap} }

// HasAny reports whether one of the topics is in the set.
func (s TopicSet) HasAny(topics []string) bool { return slices.ContainsFunc(topics, s.Has) }

func (s TopicSet) mayMatch(p *Pattern) bool { return p != nil && s.meets != nil && s.meets(p) }
