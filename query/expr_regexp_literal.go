package query

import (
	"bytes"
	"regexp/syntax"
	"slices"
	"unicode/utf8"
)

// regexpLiteral is text that each match of a regular expression has. Package regexp looks for such text only at the
// start of an expression, and otherwise tries every position.
type regexpLiteral struct {
	text []byte // empty: there is none
	lead int    // the most bytes that a match has before it
}

// anyLead is more than a text has.
const anyLead = 1 << 30

// literalOf returns the longest one.
func literalOf(tree *syntax.Regexp) (longest regexpLiteral) {
	lead := 0
	var walk func(*syntax.Regexp)
	walk = func(e *syntax.Regexp) {
		if e.Op == syntax.OpConcat || e.Op == syntax.OpCapture {
			for _, sub := range e.Sub {
				walk(sub)
			}
			return
		}
		// U+FFFD also matches bytes that are no UTF-8.
		if e.Op == syntax.OpLiteral && e.Flags&syntax.FoldCase == 0 && !slices.Contains(e.Rune, utf8.RuneError) {
			if text := []byte(string(e.Rune)); len(text) > len(longest.text) {
				longest = regexpLiteral{text, lead}
			}
		}
		lead = min(lead+matchBytesMax(e), anyLead)
	}
	walk(tree)
	return longest
}

// matchBytesMax is at least as much as e can match, or anyLead.
func matchBytesMax(e *syntax.Regexp) (n int) {
	switch e.Op {
	case syntax.OpLiteral:
		return utf8.UTFMax * len(e.Rune)
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return utf8.UTFMax
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		return anyLead
	}
	for _, sub := range e.Sub {
		n = min(n+matchBytesMax(sub), anyLead)
	}
	return n
}

// searchFrom returns where a search may begin, or -1 if nothing matches. That is a character before any match, since ^
// and \b look at it.
func (l *regexpLiteral) searchFrom(text []byte) int {
	at := bytes.Index(text, l.text)
	if at < 0 {
		return -1
	}
	return max(at-l.lead-utf8.UTFMax, 0)
}

// Match is that of package regexp.
func (p *pattern) Match(text []byte) bool {
	from := p.literal.searchFrom(text)
	return from >= 0 && p.Regexp.Match(text[from:])
}

// FindSubmatchIndex is that of package regexp.
func (p *pattern) FindSubmatchIndex(text []byte) []int {
	from := p.literal.searchFrom(text)
	if from < 0 {
		return nil
	}
	match := p.Regexp.FindSubmatchIndex(text[from:])
	for i := range match {
		if match[i] >= 0 {
			match[i] += from
		}
	}
	return match
}
