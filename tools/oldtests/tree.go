package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"ayder/test/testkit/proc"
)

// tree is a copy of the code that is tested, with the release's tests in place of its own.
type tree struct {
	dir, code, release string // the copy, and the two directories that it is made of
	hooks              string // the directory of the files that apply skips in Python and Node
	skips              []skip
	ran                int
}

// assembleScript gets the suites' directories. It borrows what clients/install.sh has put into $root. The copy is a
// repository because some tests ask git for the libraries' files.
const assembleScript = `
	test -e "$root/bin/clients/requirements.txt" || { echo "run clients/install.sh first"; exit 1; }
	mkdir -p "$release" "$tree/bin"
	git -C "$root" archive "$commit" | tar -xC "$release"
	tar -cC "$code" --exclude={./.git,./bin,node_modules,dist} . | tar -xC "$tree"
	cd "$tree"
	for dir; do
		rm -f "$dir"/*_test.go
		cp "$release/$dir"/*_test.go "$dir"
		if [ -d "$release/$dir/testdata" ]; then cp -R "$release/$dir/testdata" "$dir"; fi
	done
	for dir in clients/python/tests clients/typescript/test examples; do
		rm -r "$dir"
		cp -R "$release/$dir" "$dir"
	done
	git init -q
	git add .gitignore package.json clients
	ln -s "$root"/bin/* bin
	ln -s "$root/clients/typescript/node_modules" clients/typescript`

func assemble(scratch, code string) (*tree, error) {
	root, err := proc.ModuleRoot()
	if err != nil {
		return nil, err
	}
	t := &tree{
		dir: filepath.Join(scratch, "tree"), code: code, release: filepath.Join(scratch, "release"),
		hooks: filepath.Join(root, "tools/oldtests"),
	}
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", assembleScript, "assemble")
	for _, s := range suites {
		cmd.Args = append(cmd.Args, s.dir)
	}
	cmd.Env = append(cmd.Environ(),
		"root="+root, "code="+code, "tree="+t.dir, "release="+t.release, "commit="+latest.Commit)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("copy the code and the tests: %w\n%s", err, out)
	}
	return t, nil
}

// take gives the copy a directory's version of a file, or none if it has none.
func (t *tree) take(from, file string) error {
	text, err := os.ReadFile(filepath.Join(from, file))
	if errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(filepath.Join(t.dir, file))
	} else if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.dir, file), text, 0o600)
}
