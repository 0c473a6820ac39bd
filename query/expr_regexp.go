package query

import (
	"bytes"
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"ayder/internal/quickregexp"
)

const (
	regexpBytesMax = 1000
	regexpSizeMax  = 1000 // instructions, of which a large class of characters counts as many
	regexpStepWork = 4    // what an instruction costs for a byte of text, in bytes that could have been read instead

	// regexpWideRangesMax bounds the time to compile: where case is ignored, each character of a range is looked at.
	regexpWideRangesMax = 4

	// quickReplaceBytesMax bounds the steps of quick searches that give up: there may be one for each match.
	quickReplaceBytesMax = 1 << 10
)

// These may find too much, but not too little.
var (
	ignoresCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[^\x00-\x{7FF}])`)
)

// pattern is a regular expression in RE2's syntax. A search takes time in proportion to the text and to cost.
type pattern struct {
	*regexp.Regexp
	quick  *quickregexp.Searcher
	cost   int
	global bool
}

// find returns the bounds of the first match and its groups, which are valid until the next search.
func (p *pattern) find(text []byte) []int {
	if match, _, ok := p.quick.Find(text, 0); ok {
		return match
	}
	return p.FindSubmatchIndex(text)
}

func slowRanges(source string) int {
	if !ignoresCase.MatchString(source) {
		return 0
	}
	return len(wideRange.FindAllString(source, -1))
}

// SlowRanges counts the wide ranges of characters in which a call of a regular expression ignores case. Each takes
// milliseconds to compile. The call has a pattern, but need not be checked.
func SlowRanges(e *Expr) int {
	source, optionsAt := string(e.Args[1].Value.text), 3
	if e.Op == "regexp_matches" {
		optionsAt = 2
	}
	if options, _ := constantText(e, optionsAt, "options"); strings.Contains(options, "i") {
		source = "(?i)" + source
	}
	return slowRanges(source)
}

// preparePattern compiles the second argument of e, with options that may be the argument at optionsAt.
func preparePattern(e *Expr, optionsAt int, allowed string) (*pattern, error) {
	source, err := constantText(e, 1, "pattern")
	if err != nil {
		return nil, err
	}
	options, err := constantText(e, optionsAt, "options")
	if err != nil {
		return nil, err
	}
	if strings.Trim(options, allowed) != "" {
		return nil, exprError(e.Args[optionsAt], "the options of %s are the letters of '%s'", e.Op, allowed)
	}
	flags := ""
	if strings.LastIndexByte(options, 'i') > strings.LastIndexByte(options, 'c') {
		flags += "(?i)"
	}
	if strings.Contains(options, "s") {
		flags += "(?s)"
	}
	p, err := compilePattern(flags, source)
	if err != nil {
		return nil, exprError(e.Args[1], "%v", err)
	}
	p.global = strings.Contains(options, "g")
	return p, nil
}

func compilePattern(flags, source string) (*pattern, error) {
	tooLarge := errors.New("the regular expression is too large")
	if len(source) > regexpBytesMax {
		return nil, tooLarge
	}
	source = flags + source
	if slowRanges(source) > regexpWideRangesMax {
		return nil, tooLarge
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return nil, err
	}
	groups := tree.MaxCap()
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, err
	}
	size := 0
	for _, instruction := range program.Inst {
		size += 1 + len(instruction.Rune)/16
	}
	if size > regexpSizeMax {
		return nil, tooLarge
	}
	p := &pattern{quick: quickregexp.New(program, groups), cost: regexpStepWork * len(program.Inst)}
	p.Regexp, err = regexp.Compile(source)
	return p, err
}

func prepareRegexpMatches(e *Expr) (evalFunc, error) {
	p, err := preparePattern(e, 2, "cis")
	return func(c *calculator, args []Value) Value {
		if !c.spend(p.cost * len(args[0].text)) {
			return unfit
		}
		if match, _, ok := p.quick.Find(args[0].text, 0); ok {
			return BoolValue(match != nil)
		}
		return BoolValue(p.Match(args[0].text))
	}, err
}

func prepareRegexpExtract(e *Expr) (evalFunc, error) {
	p, err := preparePattern(e, 3, "cis")
	return func(c *calculator, args []Value) Value {
		text, group := args[0].text, int64(0)
		if len(args) > 2 {
			group = position(args[2])
		}
		if group < 0 || !c.spend(p.cost*len(text)) {
			return unfit
		}
		return StringValue(submatch(text, p.find(text), int(group)))
	}, err
}

// submatch is empty for a group that took no part in the match.
func submatch(text []byte, match []int, group int) []byte {
	if group >= len(match)/2 || match[2*group] < 0 {
		return nil
	}
	return text[match[2*group]:match[2*group+1]]
}

func prepareRegexpReplace(e *Expr) (evalFunc, error) {
	p, err := preparePattern(e, 3, "cgis")
	if err != nil {
		return nil, err
	}
	if !p.canExpand(e.Args[2].Value.text) {
		return nil, exprError(e.Args[2], `a backslash in a replacement must be followed by a group's number or by \`)
	}
	r := &replacer{pattern: p}
	if p.global {
		if r.later, err = regexp.Compile("(?s:.)(" + p.String() + ")"); err != nil {
			r.later, err = regexp.Compile("(?s:.)(" + p.String() + `\E)`) // it ends in a quotation that is not closed
		}
		if err != nil {
			return nil, exprError(e.Args[1], "%v", err)
		}
	}
	return r.replace, nil
}

func (p *pattern) canExpand(template []byte) bool {
	for {
		_, after, found := bytes.Cut(template, []byte(`\`))
		if !found {
			return true
		}
		if len(after) == 0 || (after[0] != '\\' && int(after[0]-'0') > min(p.NumSubexp(), 9)) {
			return false
		}
		template = after[1:]
	}
}

// replacer is regexp_replace. It does not use ReplaceAll, whose time can be quadratic and which cannot be stopped.
type replacer struct {
	*pattern
	later  *regexp.Regexp // the pattern behind one character, which ^ and \b look at
	reader bytes.Reader   // tells how far a search has read
}

func (r *replacer) replace(c *calculator, args []Value) Value {
	b := c.texts
	text := args[0].text
	template := args[2].text
	if !r.canExpand(template) || !c.spend(r.cost*len(text)) {
		return unfit
	}
	copied := 0
	for match := r.find(text); match != nil && len(b) <= c.textsMax; {
		b = append(c.grow(b, match[0]-copied+len(template)), text[copied:match[0]]...)
		for i := 0; i < len(template) && len(b) <= c.textsMax; i++ {
			if template[i] != '\\' {
				b = append(b, template[i])
				continue
			}
			i++
			if template[i] == '\\' {
				b = append(b, '\\')
			} else {
				part := submatch(text, match, int(template[i]-'0'))
				b = append(c.grow(b, len(part)), part...)
			}
		}
		copied = match[1]
		match = r.next(c, text, match)
		if !c.spend(len(template)) {
			return unfit
		}
	}
	return c.text(append(c.grow(b, len(text)-copied), text[copied:]...))
}

// next is the match after the given one. An empty match does not count where that one ends.
func (r *replacer) next(c *calculator, text []byte, last []int) []int {
	if !r.global {
		return nil
	}
	end := last[1]
	from := end // of the character before the first place where it may begin
	if end > last[0] {
		_, size := utf8.DecodeLastRune(text[:from])
		from -= size
	}
	match := r.findBehind(c, text, from)
	if match != nil && match[1] == end {
		return r.next(c, text, match)
	}
	return match
}

// findBehind returns the first match that begins behind the character at from, and counts the text that it has read.
func (r *replacer) findBehind(c *calculator, text []byte, from int) []int {
	_, size := utf8.DecodeRune(text[from:])
	if size == 0 {
		return nil
	}
	if len(text) <= quickReplaceBytesMax {
		if match, read, ok := r.quick.Find(text, from+size); ok {
			c.looked += r.cost * (read - from)
			return match
		}
	}
	r.reader.Reset(text[from:])
	match := r.later.FindReaderSubmatchIndex(&r.reader)
	c.looked += r.cost * (len(text) - from - r.reader.Len())
	r.reader.Reset(nil)
	if match == nil {
		return nil
	}
	match = match[2:]
	for i := range match {
		if match[i] >= 0 {
			match[i] += from
		}
	}
	return match
}
