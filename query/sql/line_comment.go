package sql

import "strings"

// EndsInLineComment reports whether a statement of one line has a -- comment after its last word.
func EndsInLineComment(line string) bool {
	l := lexer{reporter: &reporter{text: line}}
	tokens := lex(l.reporter)
	l.at = tokens[len(tokens)-1].end
	for l.take(isSpace); l.err == nil && strings.HasPrefix(l.rest(), "/*"); l.take(isSpace) {
		l.skipComment()
	}
	return l.err == nil && strings.HasPrefix(l.rest(), "--")
}
