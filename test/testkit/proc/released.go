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

	source, binary made
}

// made is a file or directory that is made once.
type made struct {
	once sync.Once
	path string
	err  error
}

func (m *made) get(tb testing.TB, create func() (string, error)) string {
	tb.Helper()
	m.once.Do(func() { m.path, m.err = create() })
	testkit.Must(tb, m.err)
	return m.path
}

// The releases, and all of them from the oldest.
var (
	V01 = &Release{Version: "0.1.0", Commit: "2e756b032f31c5b2e4392f1acbce275c024b9ef2"}
	V02 = &Release{Version: "0.2.0", Commit: "eede8f584ca1ad6147afdbdf3376323f613fb533"}
	V03 = &Release{Version: "0.3.0", Commit: "6448af8ea3612495a11a80c85a7c48e033de8d8f"}
	V04 = &Release{Version: "0.4.0", Commit: "1b35b5eed3977cc5bde93656f8f91a353f5eff9e"}
	V05 = &Release{Version: "0.5.0", Commit: "ac75432a631109294bd3c966455622ba94a87969"}
	V06 = &Release{Version: "0.6.0", Commit: "04de8e4ea491669fa88b61417376856773a2de82"}
	V07 = &Release{Version: "0.7.0", Commit: "53f10b5dcfc7b6f5ae40e50b8d234d13d274b6bd"}
	V08 = &Release{Version: "0.8.0", Commit: "aca53d0ca18a9aa6dabe8c668fe9ca9b2057dc37"}

	Releases = []*Release{V01, V02, V03, V04, V05, V06, V07, V08}
)

// Source is a directory with the release's tree, from the repository's history. Tests share it, and must not change it.
//
// Building a release is slow, so a plain go test skips the test, and CI runs such tests apart. It selects them by
// name: that of the top-level test must contain "OldRelease".
func (r *Release) Source(tb testing.TB) string {
	tb.Helper()
	if top, _, _ := strings.Cut(tb.Name(), "/"); !strings.Contains(top, "OldRelease") {
		tb.Fatalf(`%s needs release %s, so its name must contain "OldRelease": CI selects by that`, top, r.Version)
	}
	testkit.Slow(tb)
	NotEmulated(tb, "the test runs what it builds itself")
	if out, err := exec.Command("git", "cat-file", "-e", r.Commit).CombinedOutput(); err != nil {
		tb.Skipf("needs git and a clone that has release %s, commit %.7s: %v %s", r.Version, r.Commit, err, out)
	}
	return r.source.get(tb, func() (string, error) { return r.extract(r.Version) })
}

// extract puts the release into a directory of that name in Scratch.
func (r *Release) extract(name string) (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	dir, err := Scratch()
	if err != nil {
		return "", err
	}
	source := filepath.Join(dir, name)
	archive := []string{"git", "-C", root, "archive", "--prefix", name + "/", "-o", source + ".tar", r.Commit}
	if err := command(archive...); err != nil {
		return "", err
	}
	return source, command("tar", "-C", dir, "-xf", source+".tar")
}

// Binary is the release's program, built from its Source. It ignores AYDER_BUILD_FLAGS: what the race detector finds in
// a release cannot be mended.
func (r *Release) Binary(tb testing.TB) string {
	tb.Helper()
	source := r.Source(tb)
	return r.binary.get(tb, func() (string, error) {
		bin, ldflags := source+"-ayder", "-s -w -X main.version="+r.Version
		cmd := exec.Command("go", "-C", source, "run", "-exec", copyProgram, "-ldflags", ldflags, "./cmd/ayder", bin)
		cmd.Env = append(cmd.Environ(), BuildEnv()...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build release %s: %w\n%s", r.Version, err, out)
		}
		return bin, nil
	})
}

// BuildEnv has the go command compile as "make build" does. Paths are then no part of the build cache's keys, so a copy
// of the tree is not compiled all over again.
func BuildEnv() []string {
	return []string{"CGO_ENABLED=0", "GOFLAGS=" + os.Getenv("GOFLAGS") + " -trimpath"}
}
