package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	tierPath   = "/broker/topics/t/tier"
	uploadSoon = `{"upload_ms":1000}`
)

func hasTierFile(store string) bool {
	files, _ := filepath.Glob(filepath.Join(store, "t", "*", "*", "*.parquet"))
	return len(files) > 0
}

func TestTieringWaitsForTheLastOldRelease(t *testing.T) {
	testkit.Slow(t)
	older, newer := proc.V07.Binary(t), proc.Binary(t)
	store := t.TempDir()
	t.Parallel()
	c := cluster.Prepare(t, 3, proc.Options{
		Args: []string{cluster.IgnorePriorities}, Env: []string{"AYDER_TIER_TO=" + store},
	})
	last := c.Nodes[2]
	last.Options.Bin = older
	c.Start(c.Nodes...)
	want := c.ProduceCounted("t", 0, 10, 100)
	refused := func(target string) {
		testkit.Eventually(t, "the leader refuses "+target, func() bool {
			c.Lead(c.Nodes[0])
			r, _ := c.Ask(c.Nodes[0], "PUT", target, []byte(uploadSoon))
			if r.Status/100 == 2 {
				t.Fatalf("a rule was written that a member cannot apply: %s", &r)
			}
			return r.ErrorCode() == "not_upgraded"
		})
	}
	refused(tierPath)
	refused("/broker/topics/t*/tier")
	want = append(want, c.ProduceCounted("t", 10, 10, 100)...)
	c.MustAllHold("t", 0, want)
	c.Stop(last)
	refused(tierPath) // it may come back as it was

	last.Options.Bin = newer
	c.Start(last)
	testkit.Eventually(t, "the rule is taken", func() bool {
		return testkit.Succeeded(c.NewClient(0).Try("PUT", tierPath, []byte(uploadSoon))) == nil
	})
	testkit.Eventually(t, "an upload", func() bool { return hasTierFile(store) })
}

// After a crash only the log can tell whether there is a rule, and after a stop the checkpoint.
func TestOldReleaseOpensADirectoryUntilATopicIsTiered(t *testing.T) {
	testkit.Slow(t)
	older := proc.V07.Binary(t)
	t.Parallel()
	unknown := regexp.MustCompile(`(section type|extension) 4[67]\b`) // a rule or a manifest
	for _, end := range []func(*proc.Server) error{(*proc.Server).Kill, (*proc.Server).Stop} {
		store := t.TempDir()
		s := proc.Run(t, proc.Options{Args: []string{"--tier-to", store}})
		c := s.Connect(t)
		c.MustProduce(t, "t", 0, []byte("x"))
		for _, target := range []string{tierPath, "/broker/tiers", "/admin/problems", "/metrics"} {
			c.MustDo(t, "GET", target, "")
		}
		_, err := c.Do("DELETE", tierPath, nil) // there is nothing to turn off
		testkit.Must(t, err)
		c.Close()
		testkit.Must(t, end(s))
		if entries, err := os.ReadDir(store); err != nil || len(entries) > 0 {
			t.Errorf("the store has %v: %v", entries, err)
		}
		old := proc.Run(t, proc.Options{Bin: older, Dir: s.Dir})
		old.Connect(t).MustFind(t, "t", 0, 0, []byte("x"))
		testkit.Must(t, old.Kill())

		s = s.Again(t)
		testkit.Must(t, testkit.Succeeded(testkit.Ask(s.Addr, "PUT", tierPath, []byte(uploadSoon))))
		testkit.Eventually(t, "an upload", func() bool { return hasTierFile(store) })
		testkit.Must(t, end(s))
		old = proc.Begin(t, proc.Options{Bin: older, Dir: s.Dir})
		if code, err := old.Exit(testkit.HangGuard); code == 0 || err != nil || !unknown.MatchString(old.Log()) {
			t.Fatalf("exit code %d, %v:\n%s", code, err, old.Log())
		}
		status := s.Again(t).Connect(t).MustDo(t, "GET", tierPath, "")
		if !strings.Contains(string(status.Body), `"upload_ms":1000`) {
			t.Errorf("after the old release has tried: %s", status.Body)
		}
	}
}
