package tidy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// load makes a tree of path, text, path, text, … and expects it to parse.
func load(t *testing.T, files ...string) *tree {
	t.Helper()
	root, unparsed := loadAll(t, files...)
	if unparsed != nil {
		t.Fatal(unparsed)
	}
	return root
}

func loadAll(t *testing.T, files ...string) (*tree, []fault) {
	t.Helper()
	fsys := fstest.MapFS{}
	for i := 0; i < len(files); i += 2 {
		fsys[files[i]] = &fstest.MapFile{Data: []byte(files[i+1])}
	}
	root, unparsed, err := loadTree(fsys)
	if err != nil {
		t.Fatal(err)
	}
	return root, unparsed
}

// wantFaults compares faults with "path:line: beginning of the text", in any order.
func wantFaults(t *testing.T, got []fault, want ...string) {
	t.Helper()
	texts := make([]string, len(got))
	for i, f := range got {
		texts[i] = f.String()
	}
	slices.Sort(texts)
	slices.Sort(want)
	ok := len(texts) == len(want)
	for i := 0; ok && i < len(want); i++ {
		ok = strings.HasPrefix(texts[i], want[i])
	}
	if !ok {
		t.Errorf("got  %s\nwant %s", strings.Join(texts, "\n     "), strings.Join(want, "\n     "))
	}
}

// importing is a file that imports these paths, the first on line 4.
func importing(paths ...string) string {
	return "package x\n\nimport (\n\t_ \"" + strings.Join(paths, "\"\n\t_ \"") + "\"\n)\n"
}

func TestImports(t *testing.T) {
	root := load(t,
		"httpparse/head.go", importing("fmt", "ayder/internal/invariant", "ayder/internal/record"),
		"engine/a.go", importing("ayder/internal/record", "ayder/aof"),
		"engine/a_test.go", importing("ayder/aof", "ayder/api", "github.com/prometheus/client_golang/prometheus"),
		"netpoll/evio_other.go", "//go:build never\n\n"+importing("github.com/tidwall/evio"),
		"api/a.go", importing("github.com/tidwall/evio", "ayder/internal/auth", "ayder/internal/authority"),
		"api/a_test.go", importing("github.com/pawelgaczynski/giouring"),
		"aof/a.go", importing("golang.org/x/sys/unix", "github.com/hashicorp/raft-boltdb/v2"),
		"bench/run/a.go", importing("ayder/bench/hgrm", "golang.org/x/sys/unix", "ayder/aof"),
		"tools/tidy/a.go", importing("ayder/internal/record"),
		"tools/crashtest/a.go", importing("ayder/internal/record"),
		"cmd/ayder/a.go", importing("ayder/server", "ayder/server/config", "ayder/bench"),
		"elsewhere/a.go", importing("ayder/api"),
		"internal/elsewhere/a.go", importing("os", "ayder/internal/record", "ayder/aof"),
	)
	wantFaults(
		t, checkImports(root),
		"httpparse/head.go:6: httpparse may not import internal/record",
		"engine/a.go:5: engine may not import aof",
		"api/a.go:4: api may not import github.com/tidwall/evio",
		"api/a.go:6: api may not import internal/authority",
		"api/a_test.go:4: api may not import github.com/pawelgaczynski/giouring",
		"aof/a.go:5: module of github.com/hashicorp/raft-boltdb/v2 has no row",
		"bench/run/a.go:6: bench/run may not import aof",
		"tools/tidy/a.go:4: tools/tidy may not import internal/record",
		"cmd/ayder/a.go:6: cmd/ayder may not import bench",
		"elsewhere/a.go:4: package elsewhere has no row",
		"internal/elsewhere/a.go:6: internal/elsewhere may not import aof",
	)
}

// TestArrowsHaveNoCycle keeps the table itself a design: an arrow back would be refused by the compiler only once both
// were used.
func TestArrowsHaveNoCycle(t *testing.T) {
	var visit func(name string, above []string)
	visit = func(name string, above []string) {
		if slices.Contains(above, name) {
			t.Fatalf("cycle: %s", strings.Join(append(above, name), " → "))
		}
		for _, next := range arrows[name] {
			if !strings.HasSuffix(next, "/...") {
				visit(next, append(slices.Clone(above), name))
			}
		}
	}
	for name := range arrows {
		visit(name, nil)
	}
}

func TestStatements(t *testing.T) {
	for head, hidden := range map[string]bool{
		"if err := f(); err != nil {":        false,
		"if v, ok := m[k]; ok {":             false,
		"if s.n, err = f(); err != nil {":    false,
		"if s.next = f(); s.next.done() {":   false,
		"if a, b := f(), g(); a != b {":      false,
		"switch n := f(); { case n > 0:":     false,
		"switch v := f(); v.(type) {":        false,
		"if s.paused = true; t == nil {":     true,
		"if mu.Unlock(); silent {":           true,
		"if n++; n > 3 {":                    true,
		"if n += 2; n > 3 {":                 true,
		"if n = 0; s.n > 0 {":                true,
		"if a, b = f(), g(); a {":            true,
		"if a {} else if f(); b {":           true,
		"switch f(); x {":                    true,
		"switch n := f(); { case other > 0:": true,
	} {
		root := load(t, "a.go", "package a\nfunc _() {\n"+head+"\n}\n}\n")
		if faults := checkStatements(root); (len(faults) > 0) != hidden {
			t.Errorf("%s: found %v", head, faults)
		}
	}
}

func TestAssignments(t *testing.T) {
	root := load(t, "a.go", `package a
const a, b, c = 1, 2, 3
func _() {
	x, y := 1, 2
	x, y, z := f()
	x, y, z = y, z, x
	for i, j, k, l := 0, 0, 0, 0; ; {
	}
}
`)
	wantFaults(t, checkAssignments(root), "a.go:2: 3 values", "a.go:6: 3 values", "a.go:7: 4 values")
}

func TestParentheses(t *testing.T) {
	root := load(t, "a.go", `package a
var _ = (a && b) || c || (d && (e || f))
var _ = a && b || c
var _ = a || b && c
`)
	wantFaults(t, checkParentheses(root), "a.go:3: && inside ||", "a.go:4: && inside ||")
}

func TestWidth(t *testing.T) {
	words := strings.Repeat(" é", 57) // 114 columns
	root := load(t,
		"fits.go", "package a\n\t//"+words,
		"over_test.go", "package a\n\t//"+words+"x",
		"string.go", "package a\nvar x = `"+words+"`",
		"raw.go", "package a\nvar x = `\n"+words+words+"\n`",
		"tag.go", "package a\ntype T struct {\n\tX int `"+words+"`\n\tY int `y` //"+words+"\n}",
		"url.go", "package a\n// https://"+strings.Repeat("x", 110),
		"text.md", words+words,
	)
	wantFaults(t, checkWidth(root), "over_test.go:2: 121 columns", "string.go:2: 124 columns", "tag.go:4: 130 columns")
}

func TestPackageComments(t *testing.T) {
	root := load(t,
		"a/a.go", "package a\n", "a/doc.go", "// Package a is.\npackage a\n",
		"b/b.go", "//go:build linux\n\npackage b\n", "b/b_test.go", "// Package b is.\npackage b\n",
		"c/c_test.go", "package c\n",
	)
	wantFaults(t, checkPackageComments(root), "b/doc.go:1: the package has no comment")
}

const exportedText = `// Package a is.
package a

// Documented is.
type Documented struct{}

type Bare struct{}

func (Bare) Method() {}

// Known is.
func (*Bare) Known() {}

func (hidden) Method() {}

type hidden struct{}

func Function() {}

// Group.
const (
	One = 1
	Two = 2
)

var (
	Alone = 1
	// Here and There are two.
	Here  = 2
	There = 3

	Side = 4 // has one
	X, y = 5, 6
)

// Types.
type (
	Inner struct{}
	// Inside is.
	Inside struct{}
)
`

func TestExported(t *testing.T) {
	root := load(t,
		"a/a.go", exportedText, "a/a_test.go", exportedText, "internal/a/a.go", exportedText,
		"bench/internal/a/a.go", exportedText,
		"cmd/a/main.go", strings.Replace(exportedText, "package a", "package main", 1),
	)
	var want []string
	for _, line := range []string{"7: Bare", "9: Method", "18: Function", "27: Alone", "33: X", "38: Inner"} {
		want = append(want, "a/a.go:"+line+" is exported and has no comment")
	}
	wantFaults(t, checkExported(root), want...)
}

func TestNotes(t *testing.T) {
	note := "TO" + "DO"
	root := load(t,
		"a/a.go", "package a\n\n// "+note+": later\nvar x = 1 // mastodon, autodo\n",
		"Makefile", "bin:\n\t# FIX"+"ME\n",
		".ci/run", "# "+note+"\n",
		"a/testdata/seed", note, ".git/config", note, "bench/out/x.txt", note, "x.sum", note,
		"image.png", "\x89PNG\x00 "+note,
	)
	const later = "a note to do something later"
	wantFaults(t, checkNotes(root), "a/a.go:3: "+later, "Makefile:2: "+later, ".ci/run:1: "+later)
}

// In these lines § stands for a slash, because this file is checked too.
func TestPaths(t *testing.T) {
	for line, refused := range map[string]bool{
		"§home§ann§ayder":                true,
		"see §Users§ann§notes.txt":       true,
		"// it is in §scratch§build":     true,
		"cd §root§src":                   true,
		"`§anything§`":                   true,
		`dir := "§scratch§x"`:            true,
		"DIR=§scratch§x":                 true,
		"PATH=§usr§bin:§scratch§bin":     true,
		"[a](file:§§§scratch§x)":         true,
		"§var§lib§ayder and §proc§self§": false,
		"https:§§example.org§scratch§x":  false,
		"..§scratch§x, a§scratch§b":      false,
		"cd ~§scratch§x":                 false,
		`base + "§scratch§x"`:            false,
		`cp "$SRC"§scratch§x .`:          false,
		"GET §broker§topics, §topics§t":  false,
		"§d§file":                        false,
		"§word§.test(text)":              false,
	} {
		root := load(t, "a.md", strings.ReplaceAll(line, "§", "/"), "docs/openapi.yaml", "  /broker/topics/{topic}:\n")
		if faults := checkPaths(root); (len(faults) > 0) != refused {
			t.Errorf("%s: found %v", line, faults)
		}
	}
}

func TestASecondWorktreeIsATreeToo(t *testing.T) {
	wantFaults(t, checkPaths(load(t, ".git", "gitdir: /"+"home/x\n")))
}

func TestPackageNames(t *testing.T) {
	root := load(t, "a/util/a.go", "package a\n", "b/b.go", "package helpers\n", "c/c.go", "package c\n",
		"utility/u.go", "package utility\n")
	wantFaults(t, checkPackageNames(root), "a/util/a.go:1: no package is called util",
		"b/b.go:1: no package is called helpers")
}

func TestFilesThatDoNotParseAreFaults(t *testing.T) {
	root, unparsed := loadAll(t, "a/a.go", "package a\n\nfunc {", "a/b.go", "package util\n")
	wantFaults(t, unparsed, "a/a.go:1: does not parse: ")
	wantFaults(t, checkPackageNames(root), "a/b.go:1: no package is called util")
}

func TestFaultsReadLikeCompilerErrors(t *testing.T) {
	if got := fmt.Sprint(fault{"a/b.go", 7, "is odd"}); got != "a/b.go:7: is odd" {
		t.Error(got)
	}
}

func TestRights(t *testing.T) {
	const asks = "package x\n\nvar ok = scope.AllowsName(name)\n"
	root := load(t, "kafka/a.go", asks, "kafka/a_test.go", asks, "broker/rights.go", asks, "internal/auth/a.go", asks)
	wantFaults(t, checkRights(root), "kafka/a.go:3: AllowsName is only for broker/rights.go")
}
