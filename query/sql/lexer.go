package sql

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind uint8

const (
	endToken    tokenKind = iota
	wordToken             // a keyword or a name
	quotedToken           // a name in double quotes
	textToken
	numberToken
	paramToken
	symbolToken
)

type token struct {
	kind    tokenKind
	text    string // without quotes, the underscores of a number, or the $ of a parameter
	key     string // of a word, in upper case; of a symbol, its text
	at, end int
}

func (t token) isName() bool { return t.kind == wordToken || t.kind == quotedToken }

// symbols has the longer before the shorter. Some are here only to be refused by name.
var symbols = strings.Fields(`->> <=> #>> !~ #> @> <@ -> :: := => <= >= <> != == || && // ** << >> ` +
	`( ) [ ] { } , ; . : + - * / % ^ = < > ~ & | !`)

type lexer struct {
	*reporter
	at int
}

// lex cuts a statement into tokens, of which the last is the endToken.
func lex(r *reporter) (tokens []token) {
	l := lexer{reporter: r}
	l.checkText()
	end := 0
	for l.skipSpace(); l.at < len(l.text) && l.err == nil; l.skipSpace() {
		at := l.at
		t := l.token()
		end = l.at
		t.at, t.end = at, end
		if tokens = append(tokens, t); len(tokens) > tokensMax {
			l.fail(at, "the statement has more than %d words, values and symbols", tokensMax)
		}
	}
	return append(tokens, token{at: end, end: end})
}

func (l *lexer) checkText() {
	head := l.text[:min(len(l.text), 2)]
	switch {
	case len(l.text) > TextBytesMax:
		l.fail(0, "the statement has %d bytes, and the limit is %d", len(l.text), TextBytesMax)
	case head == "\xff\xfe", head == "\xfe\xff", len(head) == 2 && strings.Count(head, "\x00") == 1:
		l.fail(0, "the statement is in UTF-16: save it as UTF-8")
	case !utf8.ValidString(l.text):
		for at, c := range l.text {
			if c == utf8.RuneError && !strings.HasPrefix(l.text[at:], string(c)) {
				l.fail(at, "the byte 0x%02X is not UTF-8: save the statement as UTF-8", l.text[at])
				return
			}
		}
	}
}

func (l *lexer) rest() string { return l.text[l.at:] }

// take moves past the characters that are wanted, and returns them.
func (l *lexer) take(wanted func(rune) bool) string {
	rest := l.rest()
	n := len(rest) - len(strings.TrimLeftFunc(rest, wanted))
	l.at += n
	return rest[:n]
}

func (l *lexer) skipSpace() {
	for l.err == nil {
		l.take(isSpace)
		switch {
		case strings.HasPrefix(l.rest(), "--"):
			l.take(func(c rune) bool { return c != '\n' && c != '\r' })
		case strings.HasPrefix(l.rest(), "/*"):
			l.skipComment()
		default:
			return
		}
	}
}

// skipComment skips a comment in /* and */, which may have others in it.
func (l *lexer) skipComment() {
	at := l.at
	for depth := 0; l.at < len(l.text); {
		switch {
		case strings.HasPrefix(l.rest(), "/*"):
			l.at += 2
			depth++
		case strings.HasPrefix(l.rest(), "*/"):
			l.at += 2
			depth--
			if depth == 0 {
				return
			}
		default:
			l.at++
		}
	}
	l.fail(at, "this comment has no closing */")
}

// isSpace includes the invisible characters that come with text from editors and web pages.
func isSpace(c rune) bool {
	return unicode.IsSpace(c) || c == byteOrderMark || c == '\u200B' || c == '\u2060'
}

func isDigit(c rune) bool { return c >= '0' && c <= '9' }

func beginsWord(c rune) bool { return c == '_' || unicode.IsLetter(c) }

func continuesWord(c rune) bool {
	return beginsWord(c) || c == '$' || unicode.IsDigit(c) || unicode.IsMark(c)
}

func (l *lexer) token() token {
	rest := l.rest()
	c, _ := utf8.DecodeRuneInString(rest)
	digitNext := len(rest) > 1 && isDigit(rune(rest[1]))
	switch {
	case beginsWord(c):
		return l.word()
	case isDigit(c), c == '.' && digitNext && !l.followsName():
		return l.number()
	case c == '\'':
		return token{kind: textToken, text: l.quoted("'")}
	case c == '"':
		return token{kind: quotedToken, text: l.quoted(`"`)}
	case c == '$' && digitNext:
		l.at++
		return token{kind: paramToken, text: l.take(continuesWord)}
	}
	for _, symbol := range symbols {
		if strings.HasPrefix(rest, symbol) {
			l.at += len(symbol)
			return token{kind: symbolToken, text: symbol, key: symbol}
		}
	}
	l.fail(l.at, "unexpected character %q%s", c, characterHint(c))
	return token{}
}

// followsName reports whether a name ends here, so that a point is not a number's.
func (l *lexer) followsName() bool {
	c, _ := utf8.DecodeLastRuneInString(l.text[:l.at])
	return continuesWord(c) || c == '"' || c == ']'
}

func characterHint(c rune) string {
	switch c {
	case '‘', '’', '‚', '´', '′':
		return ": write text in straight quotes, as in 'text'"
	case '“', '”', '„', '«', '»', '″':
		return `: write straight quotes, as in 'text' and "name"`
	case '`':
		return `: write a name in double quotes, as in "name"`
	case '?':
		return ": parameters are $1, $2 and so on. To look for a member, write a.name IS NOT NULL"
	case '$':
		return ": parameters are $1, $2 and so on"
	case '@':
		return `: write such a name in double quotes, as in "@timestamp"`
	case '#':
		return ": a comment begins with --"
	case '–', '—', '−':
		return ": write - for minus, and -- for a comment"
	case '\\':
		return ": a quote within quotes is doubled, as in 'it''s'"
	}
	return ""
}

func (l *lexer) word() token {
	at := l.at
	text := l.take(continuesWord)
	if strings.HasPrefix(l.rest(), "'") && len(text) == 1 {
		l.fail(at, "text with the prefix %s is not supported: write plain 'text', and double a quote in it", text)
	}
	// Only ASCII, since the upper case of some other letters is in ASCII and would make a keyword.
	key := strings.Map(func(c rune) rune {
		if c >= utf8.RuneSelf {
			return c
		}
		return unicode.ToUpper(c)
	}, text)
	return token{kind: wordToken, text: text, key: key}
}

// number reads 12, 1.5, .5, 1e-3 or 1_000. Digits that run into letters, as in 5m, are a symbol that nothing accepts.
func (l *lexer) number() token {
	at := l.at
	afterPoint := strings.HasSuffix(l.text[:at], ".") // as in sensors.1.temp
	l.digits()
	if !afterPoint && strings.HasPrefix(l.rest(), ".") {
		l.at++
		l.digits()
	}
	if rest := l.rest(); len(rest) > 1 && (rest[0] == 'e' || rest[0] == 'E') {
		before := l.at
		l.at++
		if rest[1] == '+' || rest[1] == '-' {
			l.at++
		}
		if !l.digits() {
			l.at = before
		}
	}
	if l.take(continuesWord) != "" {
		return token{kind: symbolToken, text: l.text[at:l.at]}
	}
	return token{kind: numberToken, text: strings.ReplaceAll(l.text[at:l.at], "_", "")}
}

func (l *lexer) digits() bool {
	for l.take(isDigit) != "" {
		rest := l.rest()
		if len(rest) < 2 || rest[0] != '_' || !isDigit(rune(rest[1])) {
			return true
		}
		l.at++
	}
	return false
}

func (l *lexer) quoted(quote string) string {
	at := l.at
	for strings.HasPrefix(l.rest(), quote) { // a doubled quote begins the next piece
		n := strings.Index(l.text[l.at+1:], quote)
		if n < 0 {
			l.fail(at, "this %s has no closing %[1]s", quote)
			return ""
		}
		l.at += n + 2
	}
	if quote == `"` && l.at == at+2 {
		l.fail(at, "a name cannot be empty: write text in single quotes, as in ''")
	}
	return strings.ReplaceAll(l.text[at+1:l.at-1], quote+quote, quote)
}
