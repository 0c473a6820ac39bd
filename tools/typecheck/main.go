// Typecheck checks the types of packages and of their dependencies for another platform, without compiling anything.
// That takes seconds, where a first build takes minutes.
//
//	go run ./tools/typecheck darwin/arm64 ./cmd/ayder
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 || !strings.Contains(os.Args[1], "/") {
		fmt.Fprintln(os.Stderr, "usage: typecheck OS/ARCH PACKAGE...")
		os.Exit(2)
	}
	if err := check(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
}

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          struct{ Main bool }

	checked map[string]*types.Package // has its imports, which go list names first
}

// Import implements types.Importer.
func (p *listed) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	return p.checked[cmp.Or(p.ImportMap[path], path)], nil
}

func check(platform string, patterns []string) error {
	system, arch, _ := strings.Cut(platform, "/")
	args := []string{"list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module"}
	list := exec.Command("go", append(args, patterns...)...)
	list.Env, list.Stderr = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"), os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	fset, checked := token.NewFileSet(), map[string]*types.Package{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := listed{checked: checked}
		if err := d.Decode(&p); err != nil {
			return fmt.Errorf("go list: %w", err)
		}
		if checked[p.ImportPath], err = p.check(fset, arch); err != nil {
			return err
		}
	}
	return nil
}

func (p *listed) check(fset *token.FileSet, arch string) (*types.Package, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{Importer: p, Sizes: types.SizesFor("gc", arch), IgnoreFuncBodies: !p.Module.Main}
	return config.Check(p.ImportPath, fset, files, nil)
}
