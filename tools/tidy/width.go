package tidy

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	columnsMax = 120 // of a line of Go, tests included
	tabColumns = 4
)

// checkWidth finds lines that are too wide and could be broken.
func checkWidth(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		verbatim := verbatimLines(s)
		for i, line := range strings.Split(string(s.text), "\n") {
			if n := columns(line); n > columnsMax && !verbatim[i+1] && !hasUnbreakableWord(line) {
				faults = append(faults, fault{s.path, i + 1, fmt.Sprintf("%d columns, the limit is %d", n, columnsMax)})
			}
		}
	})
	return faults
}

func columns(text string) int {
	return utf8.RuneCountInString(text) + (tabColumns-1)*strings.Count(text, "\t")
}

// verbatimLines returns the lines of multi-line raw strings, and those with a struct tag and no comment after it.
func verbatimLines(s *source) map[int]bool {
	lines := make(map[int]bool)
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			if n.Tag != nil && n.Comment == nil {
				lines[s.line(n.Tag.Pos())] = true
			}
		case *ast.BasicLit:
			first, last := s.line(n.Pos()), s.line(n.End())
			for line := first; first < last && line <= last; line++ {
				lines[line] = true
			}
		}
		return true
	})
	return lines
}

// hasUnbreakableWord reports whether a word, such as a URL or a hash, would not fit on a continuation line either.
func hasUnbreakableWord(line string) bool {
	indent := columns(line) - columns(strings.TrimLeft(line, "\t")) + tabColumns
	return slices.ContainsFunc(strings.Fields(line), func(w string) bool { return indent+columns(w) > columnsMax })
}
