package integration

import (
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

// A node keeps its log's id when it takes the leader's files, so its backup continues in the same directory.
func TestABackupContinuesAfterAnInstall(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	a := &archive{testCluster: startThree(t, keepingTheLeader)}
	away, dest := a.Follower(), t.TempDir()
	backUp := func() {
		a.mustHaveAll(away)
		clitest.Must(t, away.Addr(), "", "backup", dest)
	}
	a.add(2)
	backUp()
	a.powerCut(away)
	a.miss(away, 3)
	a.powerCut(a.Others(away)...) // or the entries would still be in their memory
	a.Start(a.Nodes...)
	a.WaitLog(away, fetching)
	backUp()
	a.add(1)
	backUp()
	if found, err := backup.Verify(aof.OS(), dest); err != nil || !found.OK() {
		t.Fatalf("%+v, %v", found, err)
	}
	list, err := backup.Load(aof.OS(), dest)
	testkit.Must(t, err)
	var indexes []uint64
	for _, r := range list.Ranges() {
		indexes = append(indexes, r.First)
	}
	for _, p := range list.Points {
		indexes = append(indexes, p.Index)
	}
	for _, index := range indexes {
		got, err := backup.Restore(aof.OS(), dest, filepath.Join(t.TempDir(), "data"), backup.Target{Index: &index})
		if err != nil || !got.OK() {
			t.Errorf("index %d: %+v, %v", index, got, err)
		}
	}
}
