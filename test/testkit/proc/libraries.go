package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// ErrAbsent is in the error for a release that the clone does not have.
var ErrAbsent = errors.New("needs git and a clone that has the release")

// Libraries is a directory with only the release's libraries for Go and Python. That takes far less time than Source,
// and a test can go on without it.
func (r *Release) Libraries() (string, error) {
	r.libraries.once.Do(func() {
		if err := command("git", "cat-file", "-e", r.Commit); err != nil {
			r.libraries.err = fmt.Errorf("%w %s: %w", ErrAbsent, r.Version, err)
			return
		}
		r.libraries.path, r.libraries.err = r.extract(r.Version+"-libraries",
			"go.mod", "go.sum", "client", "internal", "clients/python")
	})
	return r.libraries.path, r.libraries.err
}

// BuildProgram compiles one Go file with the packages of the module in a directory, and returns the program's path. It
// is built for this machine, even if the test is emulated.
func BuildProgram(module, file string, env ...string) (string, error) {
	scratch, err := Scratch()
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(scratch, "program")
	if err != nil {
		return "", err
	}
	bin := filepath.Join(dir, "program")
	cmd := exec.Command("go", "-C", module, "run", "-exec", copyProgram, file, bin)
	cmd.Env = append(append(cmd.Environ(), env...), "GOOS=", "GOARCH=")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s in %s: %w\n%s", file, module, err, out)
	}
	return bin, nil
}
