package proc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const releasedCommit = "2e756b032f31c5b2e4392f1acbce275c024b9ef2"

// Released is the program of the last release, built from the repository's history.
func Released(tb testing.TB) string {
	tb.Helper()
	NotEmulated(tb, "the test runs what it builds itself")
	if out, err := exec.Command("git", "cat-file", "-e", releasedCommit).CombinedOutput(); err != nil {
		tb.Skipf("needs git and a clone that has the released commit %.7s: %v %s", releasedCommit, err, out)
	}
	bin, err := buildReleased()
	if err != nil {
		tb.Fatal(err)
	}
	return bin
}

// buildReleased ignores AYDER_BUILD_FLAGS: what the race detector finds in a release cannot be mended.
var buildReleased = sync.OnceValues(func() (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	dir, err := Scratch()
	if err != nil {
		return "", err
	}
	source := filepath.Join(dir, "released")
	for _, words := range [][]string{
		{"git", "-C", root, "archive", "--prefix", "released/", "-o", source + ".tar", releasedCommit},
		{"tar", "-C", dir, "-xf", source + ".tar"},
		{"go", "-C", source, "build", "./cmd/ayder"},
	} {
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Env = append(cmd.Environ(), BuildEnv()...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, out)
		}
	}
	return filepath.Join(source, "ayder"), nil
})

// BuildEnv has the go command compile as "make build" does. Paths are then no part of the build cache's keys, so a copy
// of the tree is not compiled all over again.
func BuildEnv() []string {
	return []string{"CGO_ENABLED=0", "GOFLAGS=" + os.Getenv("GOFLAGS") + " -trimpath"}
}
