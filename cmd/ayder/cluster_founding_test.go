package main

import (
	"os"
	"path/filepath"
	"testing"

	"ayder/internal/testkit/proc"
)

// Most logs that are restored have lost their first segments to retention, and the other nodes cannot replay them.
func TestClusterIsFoundedOnALogWithoutItsStart(t *testing.T) {
	volume(t)
	r := newRepairTest(t)
	r.bulk(40, 200_000)
	r.must("DELETE", "/broker/topics/bulk", "")
	deadline(t, "the first segment is gone", func() bool {
		info, err := os.Stat(filepath.Join(r.server.Dir, "00000000000000000001.aof"))
		return err != nil || info.Size() < 200_000
	})
	r.put("a b")
	must(t, r.server.Kill())
	g := newGroup(t, 3, proc.Options{})
	must(t, os.CopyFS(g.nodes[0].options.Dir, os.DirFS(r.server.Dir)))
	g.start(g.nodes...)
	must(t, g.nodes[0].Kill())
	g.nodes = g.nodes[1:]
	r.has(g.leader().Connect(t), "0a 1b")
}
