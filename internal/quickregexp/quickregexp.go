// Package quickregexp searches short texts several times as fast as package regexp, and allocates nothing.
//
// It runs that package's own program by plain backtracking, and so finds the same match. It is faster because it keeps
// no record of the states that it has tried, tests ASCII by tables, and starts only at bytes that can begin a match.
// Without that record a search can take exponential time. So it gives up after a number of steps that is in proportion
// to the text, and the caller then asks package regexp.
package quickregexp

import (
	"regexp/syntax"
	"unicode/utf8"
)

const (
	stepsPerByte = 16
	choicesMax   = 1 << 10 // that a search may have to come back to
)

// Searcher belongs to one goroutine.
type Searcher struct {
	code     []instruction
	start    uint32
	first    [256]bool // bytes at which a match may begin
	anchored bool      // at the beginning of the text

	text    []byte
	steps   int // that are left
	read    int // the furthest position
	groups  []int
	choices []choice
}

type instruction struct {
	*syntax.Inst
	ascii [2]uint64 // a bit for each such character that it takes
	loops bool      // it is a greedy choice between one more character, at Out, and going on
}

// choice is what to try if the way that was taken fails: pc at each position from at down to least. With isGroup, it
// instead restores the bound of a group.
type choice struct {
	pc        uint32
	isGroup   bool
	at, least int
}

// New takes a compiled expression, and the number of its groups besides the whole match.
func New(p *syntax.Prog, groups int) *Searcher {
	s := &Searcher{
		code: make([]instruction, len(p.Inst)), start: uint32(p.Start), groups: make([]int, 2+2*groups),
		anchored: p.StartCond()&syntax.EmptyBeginText != 0,
	}
	for pc := range p.Inst {
		in := &s.code[pc]
		in.Inst = &p.Inst[pc]
		for c := rune(0); c < utf8.RuneSelf && takesRune(in.Inst); c++ {
			if in.MatchRune(c) {
				in.ascii[c/64] |= 1 << (c % 64)
			}
		}
		in.loops = in.Op == syntax.InstAlt && takesRune(&p.Inst[in.Out]) && p.Inst[in.Out].Out == uint32(pc)
	}
	s.addFirst(s.start, make([]bool, len(s.code)))
	return s
}

func takesRune(in *syntax.Inst) bool { return in.Op >= syntax.InstRune }

func (in *instruction) takesASCII(c byte) bool {
	return c < utf8.RuneSelf && in.ascii[c>>6&1]>>(c&63)&1 != 0
}

// addFirst notes the bytes that may come next at pc. Those beyond ASCII always may.
func (s *Searcher) addFirst(pc uint32, seen []bool) {
	if seen[pc] {
		return
	}
	seen[pc] = true
	switch in := &s.code[pc]; {
	case in.Op == syntax.InstFail:
	case in.Op == syntax.InstMatch, takesRune(in.Inst):
		for c := range s.first {
			s.first[c] = s.first[c] || c >= utf8.RuneSelf || in.Op == syntax.InstMatch || in.takesASCII(byte(c))
		}
	case in.Op == syntax.InstAlt:
		s.addFirst(in.Out, seen)
		s.addFirst(in.Arg, seen)
	default:
		s.addFirst(in.Out, seen)
	}
}

// Find returns the bounds of the first match that begins at from or later, and of its groups, as FindSubmatchIndex
// does. They are valid until the next call. read is how far it has looked. If ok is false, it has given up.
func (s *Searcher) Find(text []byte, from int) (match []int, read int, ok bool) {
	s.text, s.read = text, from
	s.steps = stepsPerByte*(len(text)-from) + len(s.code)
	for i := range s.groups {
		s.groups[i] = -1
	}
	for at := from; at <= len(text) && s.steps >= 0 && (at == 0 || !s.anchored); {
		for at < len(text) && !s.first[text[at]] && !s.anchored {
			at++
		}
		if end := s.run(at); end >= 0 {
			s.groups[0], s.groups[1] = at, end
			match = s.groups
			break
		}
		_, size := utf8.DecodeRune(text[at:])
		at += max(size, 1)
	}
	s.text = nil
	return match, s.read, s.steps >= 0
}

// run returns the end of the match that begins at a position, or -1.
func (s *Searcher) run(at int) int {
	s.choices = s.choices[:0]
	for pc, more := s.start, true; more; pc, at, more = s.back() {
		end, matched := s.follow(pc, at)
		s.read = max(s.read, end)
		if s.steps < 0 {
			break
		}
		if matched {
			return end
		}
	}
	return -1
}

// follow takes the preferred way from pc until it matches or fails, and returns how far it has come.
func (s *Searcher) follow(pc uint32, at int) (end int, matched bool) {
	text := s.text
	for ; s.steps >= 0; s.steps-- {
		in := &s.code[pc]
		pc = in.Out
		switch in.Op {
		case syntax.InstMatch, syntax.InstFail:
			return at, in.Op == syntax.InstMatch
		case syntax.InstNop:
		case syntax.InstAlt:
			from := at
			for next := &s.code[pc]; in.loops && at < len(text) && next.takesASCII(text[at]); {
				at++
			}
			s.steps -= at - from
			s.push(choice{pc: in.Arg, at: at, least: from})
		case syntax.InstCapture:
			s.push(choice{pc: in.Arg, isGroup: true, at: s.groups[in.Arg]})
			s.groups[in.Arg] = at
		case syntax.InstEmptyWidth:
			if !in.MatchEmptyWidth(byteAt(text, at-1), byteAt(text, at)) {
				return at, false
			}
		default:
			if at < len(text) && in.takesASCII(text[at]) {
				at++
				continue
			}
			r, size := utf8.DecodeRune(text[at:])
			if r < utf8.RuneSelf || size == 0 || !in.MatchRune(r) {
				return at, false
			}
			at += size
		}
	}
	return at, false
}

// byteAt is -1 outside the text. It serves as a character for ^, $ and \b, to which all beyond ASCII are the same.
func byteAt(text []byte, i int) rune {
	if uint(i) >= uint(len(text)) {
		return -1
	}
	return rune(text[i])
}

func (s *Searcher) push(c choice) {
	if len(s.choices) == choicesMax {
		s.steps = -1
		return
	}
	s.choices = append(s.choices, c)
}

// back returns the last choice that has not been tried, if there is one.
func (s *Searcher) back() (pc uint32, at int, ok bool) {
	s.steps--
	for len(s.choices) > 0 {
		c := &s.choices[len(s.choices)-1]
		if !c.isGroup && c.at > c.least {
			c.at--
			return c.pc, c.at + 1, true
		}
		s.choices = s.choices[:len(s.choices)-1]
		if !c.isGroup {
			return c.pc, c.at, true
		}
		s.groups[c.pc] = c.at
	}
	return 0, 0, false
}
