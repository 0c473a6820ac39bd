package integration

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Backups are taken while segments are filled, rewritten and dropped.
func TestBackupWhileSpaceComesBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	dest, c := t.TempDir(), s.Connect(t)
	written := make(chan error, 1)
	for round := 1; ; round++ {
		go func() {
			_, err := c.Produce("t", 0, testkit.Counted(round, 900_000))
			written <- err
		}()
		clitest.Must(t, s.Addr, "", "backup", dest)
		testkit.Must(t, <-written)
		s.must("POST", "/broker/delete-before", fmt.Sprintf(`{"topic":"t","partition":0,"before_offset":%d}`, round-1))
		var contents aof.Contents
		testkit.Must(t, json.Unmarshal(s.must("GET", "/admin/backup", "").Body, &contents))
		if contents.WholeFrom > 1 && round >= 12 {
			break
		} else if round == 500 {
			t.Fatal("no space has come back")
		}
	}
	if found, err := backup.Verify(aof.OS(), dest); err != nil || !found.OK() {
		t.Errorf("%+v, %v", found, err)
	}
}

func TestBackupsLeaveOutTheScratchFileOfCompaction(t *testing.T) {
	t.Parallel()
	s := servertest.New(t, servertest.Options{})
	addMessages(t, s, 0, 2)
	s.Start()
	scratch := filepath.Join(servertest.Dir, "compaction.tmp")
	testkit.Must(t, aof.WriteAtomically(s.Disk(), scratch, []byte("hashes")))
	online := t.TempDir()
	clitest.Must(t, s.Addr, "", "backup", online)
	if found, err := backup.Verify(aof.OS(), online); err != nil || !found.OK() {
		t.Errorf("%+v, %v", found, err)
	}
	testkit.Must(t, s.Kill())
	offline := aoftest.NewMemFS(1)
	copyLog(t, s.Disk().Clone(), offline)
	names, err := aof.OS().List(online)
	testkit.Must(t, err)
	if all := fmt.Sprint(names, offline.Paths()); strings.Contains(all, "compaction") {
		t.Error(all)
	}
	if copied, left := messagesCopied(t, offline), messagesIn(t, s.Disk()); copied != 2 || left != 2 {
		t.Errorf("the backup has %d messages, and the directory %d", copied, left)
	}
}
