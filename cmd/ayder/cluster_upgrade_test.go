package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"ayder/internal/testkit/proc"
)

// Nodes of this version and of the last release in one cluster. For a longer run:
//
//	AYDER_TEST_LONG=1 go test ./cmd/ayder -run TestUpgradeNodeByNode -count 20 -timeout 1h

const releasedCommit = "2e756b032f31c5b2e4392f1acbce275c024b9ef2"

// released is the program of the last release, built from the repository's history.
func released(t *testing.T) string {
	t.Helper()
	proc.NotEmulated(t, "the test runs what it builds itself")
	if out, err := exec.Command("git", "cat-file", "-e", releasedCommit).CombinedOutput(); err != nil {
		t.Skipf("needs git and a clone that has the released commit %.7s: %v %s", releasedCommit, err, out)
	}
	bin, err := buildReleased()
	must(t, err)
	return bin
}

// buildReleased ignores AYDER_BUILD_FLAGS: what the race detector finds in a release cannot be mended.
var buildReleased = sync.OnceValues(func() (string, error) {
	root, err := proc.ModuleRoot()
	if err != nil {
		return "", err
	}
	dir, err := proc.Scratch()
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
		cmd.Env = append(cmd.Environ(), buildEnv()...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, out)
		}
	}
	return filepath.Join(source, "ayder"), nil
})

// A cluster is upgraded node by node under load, and in a long run taken back again. In every mixture each node leads
// once, the status finds nothing wrong, and a killed leader is replaced. Nothing is lost.
func TestUpgradeNodeByNode(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts many nodes under load")
	}
	newer, older := proc.Binary(t), released(t)
	t.Parallel() // only now: the build would starve the clusters of other tests
	g := newGroup(t, 3, proc.Options{Args: []string{ignorePriorities}})
	for _, n := range g.nodes {
		n.options.Bin = older
	}
	g.start(g.nodes...)
	ks := g.keepWriting("upgrade", 4)
	targets := []string{newer}
	if long() {
		targets = append(targets, older)
	}
	for _, bin := range targets {
		for _, n := range g.nodes {
			ks.more(20)
			mustStop(t, n.Server)
			n.options.Bin = bin
			ks.more(20)
			g.start(n)
			for _, next := range g.nodes {
				g.lead(next)
				ks.more(10)
				g.told(n, 0, "nothing is wrong")
			}
			for line := range strings.Lines(n.Log()) {
				// Timeouts come from a slow machine.
				if strings.Contains(line, "connection between nodes refused") &&
					!strings.Contains(line, "i/o timeout") {
					t.Errorf("%s is refused, or refuses: %s", n.id, line)
				}
			}
			leader := g.leader()
			mustKill(t, leader.Server)
			ks.more(20)
			g.start(leader)
		}
	}
	ks.stop("upgrade")
}
