package proc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"ayder/test/testkit"
)

// Release is a version whose programs and data must keep working.
type Release struct {
	Version, Commit string

	once sync.Once
	bin  string
	err  error
}

// The releases, and all of them from the oldest.
var (
	V01 = &Release{Version: "0.1.0", Commit: "2e756b032f31c5b2e4392f1acbce275c024b9ef2"}
	V02 = &Release{Version: "0.2.0", Commit: "eede8f584ca1ad6147afdbdf3376323f613fb533"}

	Releases = []*Release{V01, V02}
)

// Binary is the release's program, built from the repository's history. That is slow, so a plain go test skips the
// test.
func (r *Release) Binary(tb testing.TB) string {
	tb.Helper()
	testkit.Slow(tb)
	NotEmulated(tb, "the test runs what it builds itself")
	if out, err := exec.Command("git", "cat-file", "-e", r.Commit).CombinedOutput(); err != nil {
		tb.Skipf("needs git and a clone that has release %s, commit %.7s: %v %s", r.Version, r.Commit, err, out)
	}
	r.once.Do(func() { r.bin, r.err = r.build() })
	testkit.Must(tb, r.err)
	return r.bin
}

// build ignores AYDER_BUILD_FLAGS: what the race detector finds in a release cannot be mended.
func (r *Release) build() (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	dir, err := Scratch()
	if err != nil {
		return "", err
	}
	source, ldflags := filepath.Join(dir, r.Version), "-s -w -X main.version="+r.Version
	for _, words := range [][]string{
		{"git", "-C", root, "archive", "--prefix", r.Version + "/", "-o", source + ".tar", r.Commit},
		{"tar", "-C", dir, "-xf", source + ".tar"},
		{"go", "-C", source, "run", "-exec", copyProgram, "-ldflags", ldflags, "./cmd/ayder", "ayder"},
	} {
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Env = append(cmd.Environ(), BuildEnv()...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, out)
		}
	}
	return filepath.Join(source, "ayder"), nil
}

// BuildEnv has the go command compile as "make build" does. Paths are then no part of the build cache's keys, so a copy
// of the tree is not compiled all over again.
func BuildEnv() []string {
	return []string{"CGO_ENABLED=0", "GOFLAGS=" + os.Getenv("GOFLAGS") + " -trimpath"}
}
