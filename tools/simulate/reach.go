package main

import (
	"cmp"
	"fmt"
	"go/ast"
	gobuild "go/build"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

const (
	branchesFile = "test/simulation/testdata/branches.txt"
	blocksLog    = "reach.txt" // in logDir
	commonOneIn  = 10          // a block is common if one run in so many executes it
)

// measuredDirs are measured with all packages below them, except those for tests. So is any file with a branch.
var measuredDirs = []string{"aof", "backup", "raftlog", "client", "tier"}

// reachedLine is printed when a run first executes a block. So a run that ends abruptly has nothing to flush.
var reachedLine = regexp.MustCompile(`(?m)^REACHED (\S+) (\d+)$`)

// block is a sequence of statements without a branch between them.
type block struct {
	offset, line int // of its first statement
	text         string
	runs         int // that have executed it
}

// branch is a block that branchesFile names.
type branch struct {
	name string
	*block
}

// reach counts the runs that execute each block. The coverage of go test cannot do that here: it ignores an overlay.
type reach struct {
	runs     int
	files    []string           // relative to the module
	blocks   map[string][]block // by file, in the order of the text
	branches []branch
}

// measure makes the blocks of the measured packages say when they are reached. It leaves every line its number.
func (o overlay) measure(root string) (*reach, error) {
	r := &reach{blocks: map[string][]block{}}
	for _, dir := range measuredDirs {
		files, err := sourceFiles(root, dir)
		if err != nil {
			return nil, err
		}
		r.files = append(r.files, files...)
	}
	list, err := os.ReadFile(filepath.Join(root, branchesFile))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(list)) {
		if file, named := strings.CutPrefix(strings.TrimSpace(line), "@ "); named && !slices.Contains(r.files, file) {
			r.files = append(r.files, file)
		}
	}
	texts := map[string]string{}
	for _, file := range r.files {
		path := filepath.Join(root, file)
		text, err := o.read(path)
		if err == nil {
			r.blocks[file], err = findBlocks(file, text)
		}
		if err != nil {
			return nil, err
		}
		texts[file], o[path] = text, instrument(file, text, r.blocks[file])
	}
	return r, r.findBranches(string(list), texts)
}

// sourceFiles lists what is compiled for this machine.
func sourceFiles(root, dir string) (files []string, err error) {
	err = fs.WalkDir(os.DirFS(root), dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		if entry.IsDir() && (strings.HasSuffix(name, "test") || name == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		compiled, err := gobuild.Default.MatchFile(filepath.Join(root, filepath.Dir(path)), name)
		if compiled {
			files = append(files, path)
		}
		return err
	})
	return files, err
}

func findBlocks(file, text string) (blocks []block, err error) {
	positions := token.NewFileSet()
	tree, err := parser.ParseFile(positions, file, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for node := range ast.Preorder(tree) {
		begins := true
		for _, statement := range statementsOf(node) {
			if begins {
				at := positions.Position(statement.Pos())
				line, _, _ := strings.Cut(text[at.Offset:], "\n")
				blocks = append(blocks, block{offset: at.Offset, line: at.Line, text: line})
			}
			begins = branches(statement)
		}
	}
	slices.SortFunc(blocks, func(a, b block) int { return cmp.Compare(a.offset, b.offset) })
	return blocks, nil
}

func statementsOf(node ast.Node) []ast.Stmt {
	switch n := node.(type) {
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	case *ast.BlockStmt:
		if len(n.List) > 0 && !isClause(n.List[0]) {
			return n.List
		}
	}
	return nil
}

func isClause(s ast.Stmt) bool {
	switch s.(type) {
	case *ast.CaseClause, *ast.CommClause:
		return true
	}
	return false
}

func branches(s ast.Stmt) bool {
	switch s.(type) {
	case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt,
		*ast.LabeledStmt:
		return true
	}
	return false
}

// instrument uses println, which neither blocks nor allocates, and so leaves the run as it is.
func instrument(file, text string, blocks []block) string {
	flags := fmt.Sprintf("simReached%x", filepath.Base(file))
	var out strings.Builder
	done := 0
	for i, b := range blocks {
		out.WriteString(text[done:b.offset])
		fmt.Fprintf(&out, `if !%[1]s[%[2]d] { %[1]s[%[2]d] = true; println("REACHED %[3]s", %[2]d) }; `, flags, i, file)
		done = b.offset
	}
	fmt.Fprintf(&out, "%s\nvar %s [%d]bool\n", text[done:], flags, len(blocks))
	return out.String()
}

// findBranches reads branchesFile, whose head explains it.
func (r *reach) findBranches(list string, texts map[string]string) error {
	file := ""
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if name, begins := strings.CutPrefix(line, "@ "); begins {
			file = name
			continue
		}
		if file == "" || line == "" {
			continue
		}
		name, text, _ := strings.Cut(line, " | ")
		at, n := strings.Index(texts[file], text), strings.Count(texts[file], text)
		i := slices.IndexFunc(r.blocks[file], func(b block) bool { return b.offset >= at })
		if n != 1 || i < 0 {
			return fmt.Errorf("%s no longer finds %q: %s has this text %d times, and not once before a block:\n%s",
				branchesFile, name, file, n, text)
		}
		r.branches = append(r.branches, branch{topDir(file) + ": " + name, &r.blocks[file][i]})
	}
	return nil
}

func topDir(file string) string {
	dir, _, _ := strings.Cut(file, "/")
	return dir
}

// add counts a run by its log.
func (r *reach) add(log []byte) {
	r.runs++
	for _, found := range reachedLine.FindAllSubmatch(log, -1) {
		i, _ := strconv.Atoi(string(found[2])) // it has only digits
		r.blocks[string(found[1])][i].runs++
	}
}

func (r *reach) common(b *block) bool { return b.runs > 0 && b.runs*commonOneIn >= r.runs }

func (r *reach) percent(b *block) int { return 100 * b.runs / max(r.runs, 1) }

// print gives the named branches, and then counts all blocks, because a list shows only what somebody has chosen.
func (r *reach) print(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "branch\tof %d runs\n", r.runs)
	for _, b := range r.branches {
		remark := ""
		if !r.common(b.block) {
			remark = " RARE"
		}
		fmt.Fprintf(w, "%s\t%d%%%s\n", b.name, r.percent(b.block), remark)
	}
	fmt.Fprint(w, "\nblocks\tnever\tunder a tenth\ta tenth or more\n")
	for _, dir := range measuredDirs {
		never, rare, common := r.count(dir)
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\n", dir, never, rare, common)
	}
	_ = w.Flush() // like every other line, it goes to standard output
}

func (r *reach) count(dir string) (never, rare, common int) {
	for file, blocks := range r.blocks {
		for _, b := range blocks {
			switch {
			case topDir(file) != dir:
			case b.runs == 0:
				never++
			case r.common(&b):
				common++
			default:
				rare++
			}
		}
	}
	return never, rare, common
}

// list has a line for each block.
func (r *reach) list() (text []byte) {
	for _, file := range r.files {
		for _, b := range r.blocks[file] {
			text = fmt.Appendf(text, "%s:%d: %d of %d: %s\n", file, b.line, b.runs, r.runs, b.text)
		}
	}
	return text
}
