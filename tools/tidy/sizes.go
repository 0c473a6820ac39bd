package tidy

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	functionLinesMax = 70  // with its signature; test functions are free: a table of cases reads best in one piece
	fileLinesMax     = 800 // of a Go file, tests included
	columnsMax       = 120 // of a line of Go, tests included
	tabColumns       = 4
	methodsMax       = 100 // of a type, without those that tests add
)

// checkSizes finds functions and files that are too long.
func checkSizes(t *tree) []fault {
	var faults []fault
	t.parsed(func(s *source) {
		measure := func(name string, line, lines, limit int) {
			if lines > limit {
				text := fmt.Sprintf("%s has %d lines, the limit is %d", name, lines, limit)
				faults = append(faults, fault{s.path, line, text})
			}
		}
		measure("the file", 1, s.lines(), fileLinesMax)
		for _, fn := range s.functions() {
			first, last := s.line(fn.Pos()), s.line(fn.End())
			measure(functionName(fn), first, last-first+1-cases(fn), functionLinesMax)
		}
	})
	return faults
}

// cases counts the labels of a function's switches. They are free: one long switch reads better than its fragments.
func cases(fn *ast.FuncDecl) (n int) {
	for node := range ast.Preorder(fn) {
		if _, ok := node.(*ast.CaseClause); ok {
			n++
		}
	}
	return n
}

// checkMethods finds types with too many methods. One that is written once for each system counts once.
func checkMethods(t *tree) []fault {
	var faults []fault
	methods := make(map[string][]string) // by directory and type
	t.parsed(func(s *source) {
		for _, fn := range s.functions() {
			key := s.dir() + "." + receiverName(fn)
			if fn.Recv == nil || slices.Contains(methods[key], fn.Name.Name) {
				continue
			}
			if methods[key] = append(methods[key], fn.Name.Name); len(methods[key]) == methodsMax+1 {
				text := fmt.Sprintf("%s has more than %d methods", key, methodsMax)
				faults = append(faults, fault{s.path, s.line(fn.Pos()), text})
			}
		}
	})
	return faults
}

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

// functions returns the functions and methods of a file, and none for a test file.
func (s *source) functions() []*ast.FuncDecl {
	var list []*ast.FuncDecl
	for _, decl := range s.file.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && !s.isTest() {
			list = append(list, fn)
		}
	}
	return list
}

// functionName is "Name" or "Type.Name".
func functionName(fn *ast.FuncDecl) string {
	if receiver := receiverName(fn); receiver != "" {
		return receiver + "." + fn.Name.Name
	}
	return fn.Name.Name
}

// receiverName is the name of a method's type, without pointer and type parameters; "" for a
// function.
func receiverName(fn *ast.FuncDecl) string {
	if fn.Recv == nil || len(fn.Recv.List) == 0 {
		return ""
	}
	expr := fn.Recv.List[0].Type
	for {
		switch e := expr.(type) {
		case *ast.StarExpr:
			expr = e.X
		case *ast.IndexExpr:
			expr = e.X
		case *ast.IndexListExpr:
			expr = e.X
		case *ast.ParenExpr:
			expr = e.X
		case *ast.Ident:
			return e.Name
		default:
			return ""
		}
	}
}
