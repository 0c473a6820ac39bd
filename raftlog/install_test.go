package raftlog

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

// everyFourth is what is alive of every stream, from an offset on; before it everything is.
type everyFourth struct{ from uint64 }

func (e everyFourth) Count(s record.Stream, first, next uint64) uint64 {
	return uint64(len(e.Alive(nil, s, first, next)))
}

func (e everyFourth) Alive(dst []aof.Range, _ record.Stream, first, next uint64) []aof.Range {
	for at := first; at < next; at++ {
		if at < e.from || at%4 == 0 {
			dst = append(dst, aof.Range{First: at, Next: at + 1})
		}
	}
	return dst
}

// rewriteFront rewrites what lies in front of index, rewriteMiddle leaves the first segment as it is.
func rewriteFront(l *aof.Log, index uint64) error { return rewrite(l, index, everyFourth{}) }

func rewriteMiddle(l *aof.Log, index uint64) error {
	err := rewrite(l, index, everyFourth{20})
	if _, _, gone := l.Entry(1, nil); gone != nil {
		err = errors.Join(err, gone)
	}
	return err
}

func rewrite(l *aof.Log, index uint64, live aof.Liveness) error {
	if err := l.WriteCheckpoint(index-1, []byte("state")); err != nil {
		return err
	}
	done, err := l.Reclaim(live, aof.ReclaimOptions{})
	if err == nil && done.Rewritten == 0 {
		err = errors.New("nothing was rewritten")
	}
	return err
}

// dropFront writes until the leader has sealed a segment, makes the checkpoint there, and drops everything before.
func (c *testCluster) dropFront(want []string, drop func(*aof.Log, uint64) error) []string {
	c.t.Helper()
	rolls := &c.leader().log.Stats().Rolls
	big := strings.Repeat("x", largeValueBytes)
	for enough := rolls.Load() + 3; rolls.Load() < enough; {
		v := big + string(rune('a'+len(want)%26))
		c.commit(v, len(want))
		want = append(want, v)
	}
	l := c.leader()
	testkit.Eventually(c.t, "a sealed segment", func() bool {
		return l.log.LastIndex()-l.sealed.Load() <= 2 && l.node.AwaitApplied(l.sealed.Load(), nil)
	})
	index := l.sealed.Load()
	testkit.Must(c.t, l.log.WriteCheckpoint(index, []byte("state")))
	if err := drop(l.log, index); err != nil {
		c.t.Fatal(err)
	}
	l.node.store.cache.truncate(1) // where it would be found all the same
	if l.log.FirstIndex() <= 1 {
		c.t.Fatal("nothing was dropped")
	}
	return want
}

// A follower that needs entries which are gone receives the leader's files and goes on from there.
func TestAFollowerTooFarBehindIsGivenFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, drop := range map[string]func(*aof.Log, uint64) error{
		"dropped": (*aof.Log).DropBefore, "rewritten": rewriteFront, "rewritten behind its end": rewriteMiddle,
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 3, func(t *testing.T, c *testCluster) { tooFarBehind(t, c, drop) })
		})
	}
}

func tooFarBehind(t *testing.T, c *testCluster, drop func(*aof.Log, uint64) error) {
	for _, m := range c.members {
		m.useRealDisk()
	}
	c.startAll()
	want := c.write(0, 3)
	c.agree(want)
	l := c.leader()
	away := c.besides(l)
	away.stop()
	want = c.dropFront(want, drop)
	away.start(false)
	away.awaitRestart()
	away.install()
	first := away.log.FirstIndex()
	if first != l.log.FirstIndex() {
		t.Fatal("begins at", first)
	}
	testkit.Eventually(t, "the rest", func() bool { return away.node.Applied() >= l.node.Applied() })
	testkit.Eventually(t, "the same messages", func() bool {
		mine, _ := away.log.Stream(record.Stream{Topic: 1})
		theirs, _ := l.log.Stream(record.Stream{Topic: 1})
		// It has kept its own three, which the leader may have reclaimed.
		return mine.First == theirs.First && mine.Next == theirs.Next && mine.Messages > 0 &&
			mine.Messages-theirs.Messages <= 3
	})
	if got := away.values(); len(got) == 0 || got[len(got)-1] != want[len(want)-1] {
		t.Fatal("has not the end of the log")
	}
	c.commit("after", len(want))
	testkit.Eventually(t, "what comes after", func() bool { got := away.values(); return got[len(got)-1] == "after" })
}

// A node that was away comes back while others write: every segment that they fill brings a new checkpoint, of which
// two are kept, and what it was given is old when it starts over with it.
func TestANodeComesBackWhileOthersWrite(t *testing.T) {
	testkit.Slow(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		var fetching atomic.Pointer[member]
		turn := make(chan struct{}, 1) // waiting for a mutex would stop virtual time
		var want []string
		fill := func() { // a segment, and the checkpoint at its end
			turn <- struct{}{}
			defer func() { <-turn }()
			l := c.leader()
			for sealed := l.sealed.Load(); l.sealed.Load() == sealed; {
				v := strings.Repeat("x", largeValueBytes) + string(rune('a'+len(want)%26))
				c.commit(v, len(want))
				want = append(want, v)
			}
			last := l.sealed.Load()
			if !l.node.AwaitApplied(last, nil) {
				t.Error("the leader stopped")
			}
			if err := l.log.WriteCheckpoint(last, []byte("state")); err != nil {
				t.Error(err)
			}
		}
		for i, m := range c.members {
			m.opts = func(o *Options) {
				dial := o.Dial
				o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
					if m == fetching.Load() { // it dials for every file
						fill()
					}
					return dial(ctx, addr)
				}
			}
			m.start(i == 0)
		}
		want = c.write(0, 3)
		c.agree(want)
		away := c.members[1]
		if away == c.leader() {
			away = c.members[2]
		}
		away.stop()
		want = c.dropFront(want, (*aof.Log).DropBefore)
		fill()
		fetching.Store(away)
		away.start(false)
		away.awaitRestart()
		fetching.Store(nil)
		away.stop()
		away.restarts.Store(0)
		fill()
		away.install()
		testkit.Eventually(t, "the rest", func() bool {
			got := away.values()
			return len(got) > 0 && got[len(got)-1] == want[len(want)-1]
		})
		if away.restarts.Load() > 0 {
			t.Error("it was given files again")
		}
	})
}

// What was fetched but not put in place, because the program did not start over, is not put there later, over newer
// entries.
func TestAnInstallThatWasOvertaken(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.write(0, 3)
		c.agree(want)
		l := c.leader()
		var others []*member
		for _, m := range c.members {
			if m != l {
				others = append(others, m)
			}
		}
		away, third := others[0], others[1]
		away.stop()
		want = c.dropFront(want, (*aof.Log).DropBefore) // on the leader; the third node still has it all
		away.start(false)
		away.awaitRestart()
		c.elect(third)
		want = append(want, c.write(len(want), 50)...)
		c.agree(want)
		away.stop()
		if left, _ := away.fs.List(filepath.Join(away.dir, InstallDir)); len(left) > 0 {
			t.Error("files take space for ever:", left)
		}
		if installed, err := FinishInstall(away.fs, away.dir); installed != 0 || err != nil {
			t.Error("files were put in the place of newer ones", err)
		}
		away.start(false)
		c.agree(want)
	})
}

// An interruption at any point of an install leaves something that can be finished.
func TestAnInstallCanBeInterrupted(t *testing.T) {
	files := []string{"00000000000000000005.aof", "00000000000000000009.aof", "checkpoint-00000000000000000012.ckp"}
	old := []string{
		"00000000000000000001.aof", "00000000000000000001.idx",
		"spare-00000000000000000003.ready", "checkpoint-00000000000000000002.ckp",
	}
	for moved := 0; moved <= len(files); moved++ {
		dir := t.TempDir()
		from := filepath.Join(dir, InstallDir)
		write := func(path, s string) {
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755),
				os.WriteFile(path, []byte(s), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		for i, name := range files {
			if i < moved {
				write(filepath.Join(dir, name), "new")
			} else {
				write(filepath.Join(from, name), "new")
			}
		}
		for _, name := range old[moved:] {
			write(filepath.Join(dir, name), "old")
		}
		write(filepath.Join(dir, stateName), "state")
		write(filepath.Join(from, installList),
			`{"index":12,"files":[{"name":"`+strings.Join(files, `","size":3},{"name":"`)+`","size":3}]}`)
		if last, err := FinishInstall(aof.OS(), dir); last != 12 || err != nil {
			t.Fatal(last, err)
		}
		entries, _ := os.ReadDir(dir)
		var names []string
		for _, e := range entries {
			if e.Name() != "LOCK" {
				names = append(names, e.Name())
			}
		}
		if got := strings.Join(names, " "); got != strings.Join(append(files, stateName), " ") {
			t.Fatal(got)
		}
	}
}

// What came of one file does not go on with another of the same name: not when the leader has put one in its place, and
// not from another leader.
func TestAFileThatWasReplacedIsNotGivenAway(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		c.members[0].start(true)
		c.dropFront(c.write(0, 3), rewriteFront)
		l := c.leader()
		files, _, err := l.log.Files(l.node.Applied)
		if err != nil || len(files) < 2 {
			t.Fatal(files, err)
		}
		for _, f := range files {
			r, size, err := l.node.outgoing.serveFile(transport.Hello{}, pullName(f), 0)
			if err != nil || size != f.Size {
				t.Fatal(f, size, err)
			}
			_ = r.Close()
			f.ID = "00000000" + f.ID[8:]
			if _, _, err := l.node.outgoing.serveFile(transport.Hello{}, pullName(f), 0); err == nil {
				t.Error(f.Name, "is given away under another id")
			}
		}
		dir := filepath.Join(t.TempDir(), InstallDir)
		kept := pullName(files[0]) + partSuffix
		for _, name := range []string{installList, files[0].Name + "@00" + partSuffix, kept, "other"} {
			err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), nil, 0o644))
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := prepareFetch(aof.OS(), dir, &offer{Files: files}); err != nil {
			t.Fatal(err)
		}
		if left, _ := os.ReadDir(dir); len(left) != 1 || left[0].Name() != kept {
			t.Error("left of other offers:", left)
		}
	})
}

// Nothing but the log's files is given away, and none taken.
func TestOnlyTheLogsFilesTravel(t *testing.T) {
	o := &Options{FS: aof.OS(), Dir: t.TempDir(), Log: new(aof.Log)}
	sender, receiver := &outgoing{o: o, space: new(space)}, &incoming{o: o}
	for _, name := range []string{
		stateName, "../x.aof", "/etc/passwd", "tokens", "checkpoint-1.tmp", "", "00000000000000000001.aof@/../../x",
	} {
		if _, _, err := sender.serveFile(transport.Hello{}, name, 0); err == nil {
			t.Error(name, "was given away")
		}
		name, id, _ := strings.Cut(name, "@")
		_, err := receiver.fetch(Peer{}, &offer{Files: []aof.FileInfo{{Name: name, Size: 1, ID: id}}}, 0)
		if err == nil || !strings.Contains(err.Error(), "invalid file name") {
			t.Error(name, "was taken:", err)
		}
	}
}

// The term is written before entries of it come, also where they come as files: what a damaged log may have had is
// judged by it.
func TestFilesComeBehindTheirTerm(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.start(true)
		c.agree(c.write(0, 3))
		if err := m.node.stable.SetUint64([]byte(keyTerm), 99); err != nil {
			t.Fatal(err)
		}
		s := sink{node: m.node, body: []byte("{}")}
		if err := s.Close(); err == nil {
			t.Fatal("an offer of nothing was taken")
		}
		st, _, err := openStable(m.fs, m.dir, m.id)
		if err != nil || st.get().Term != 99 {
			t.Errorf("the term is %d, %v", st.get().Term, err)
		}
	})
}

// Otherwise the founder of another cluster could take the files for the beginning of its own log.
func TestANodeJoinsWhoseFilesItTakes(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.members[0].start(true)
		c.members[1].start(false)
		c.dropFront(nil, (*aof.Log).DropBefore)
		late := c.members[2]
		late.start(false)
		testkit.Eventually(t, "the files", func() bool {
			return late.restarts.Load() > 0 || late.log.LastIndex() > 0
		}) // a new leader has entries
		if late.node.stable.get().Cluster == "" {
			t.Error("it has a cluster's log, and belongs to none")
		}
	})
}

// Tombstones do not wait for a node that was removed while it fetched. Otherwise a new node's fetch continues.
func TestFilesWithHolesAreKeptWithinOneConfiguration(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.start(true)
		c.agree(c.write(0, 3))
		path := filepath.Join(m.dir, InstallDir, "00000000000000000001.aof")
		for i, configIndex := range []uint64{70, 70, 90} {
			m.node.incoming.dirRemoved = false // as a fetch leaves it
			testkit.Must(t, m.fs.MakeDir(filepath.Dir(path)))
			testkit.Must(t, aof.WriteSynced(m.fs, path, nil))
			s := sink{node: m.node, configIndex: configIndex, body: []byte(`{"holes_from":1,"files":[{"name":"x"}]}`)}
			if err := s.Close(); err == nil || !strings.Contains(err.Error(), "invalid file name") {
				t.Fatal(err)
			}
			if _, err := aof.FileSize(m.fs, path); (err == nil) != (i == 1) {
				t.Errorf("the file after offer %d: %v", i, err)
			}
		}
	})
}

// A restart that failed leaves a complete install behind. If the next offer cannot be fetched, entries are still taken.
func TestEntriesAreStoredAfterASecondOfferFails(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.start(true)
		want := c.write(0, 3)
		c.agree(want)
		testkit.Must(t, m.node.incoming.complete(&offer{}))
		second := sink{node: m.node, body: []byte(`{"files":[{"name":"other"}]}`)}
		if err := second.Close(); err == nil || !strings.Contains(err.Error(), "invalid file name") {
			t.Fatal(err)
		}
		c.agree(append(want, c.write(3, 6)...))
	})
}

// A list may be in place although writing it has failed. It must not be installed over entries that come later.
func TestEntriesCancelAnInstallThatFailedToComplete(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.useRealDisk()
		m.start(true)
		want := c.write(0, 3)
		list := filepath.Join(m.node.o.Dir, InstallDir, installList)
		if err := errors.Join(os.MkdirAll(list+".tmp", 0o755), os.WriteFile(list, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		if m.node.incoming.complete(&offer{}) == nil {
			t.Fatal("the list was written")
		}
		c.agree(append(want, c.write(3, 6)...))
		if _, err := os.Stat(list); err == nil {
			t.Error("the next start would install it")
		}
	})
}
