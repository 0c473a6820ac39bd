package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

// What goes wrong with backups: clients and servers that are killed, files that change, disks that are damaged or full,
// and what puts a log together again.

// stocked is a server with some full segments and a bit of everything.
func stocked(t *testing.T) *backupTest {
	t.Helper()
	b := newBackupTest(t)
	b.change(1)
	body := bytes.Repeat([]byte("load"), 10_000)
	for sent := 0; len(b.now().Pieces) <= 5; sent++ {
		if sent == 5000 {
			t.Fatal("never: some segments are full")
		}
		b.c.MustProduce(t, "churn", sent%2, body)
	}
	b.change(2)
	b.list()
	return b
}

// stopped ends the server and returns its directory's digest.
func (b *backupTest) stopped() []byte {
	b.Helper()
	b.c.Close() // a stop waits for idle connections
	testkit.Must(b, b.server.Stop())
	return digest(b.T, b.server.Dir)
}

// faultyProxy stands before a server and calls at when the n-th file is asked for.
func faultyProxy(t *testing.T, addr string, n int64, at func()) string {
	t.Helper()
	var asked atomic.Int64
	return reverseproxy.Start(t, addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/admin/backup/") && asked.Add(1) == n {
			at()
		}
		server.ServeHTTP(w, r)
	})
}

// A client that is killed has made no point, and the next run goes on where it was.
func TestBackupClientIsKilled(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	want := show(t, b.server.Addr)
	cmd := exec.CommandContext(t.Context(), proc.Binary(t), "backup", b.dest)
	started, killed := make(chan struct{}), make(chan struct{})
	through := faultyProxy(t, b.server.Addr, 6, func() {
		<-started
		if err := cmd.Process.Kill(); err != nil {
			t.Error(err)
		}
		<-killed
	})
	cmd.Env = append(proc.Environment(), "AYDER_SERVER="+through)
	testkit.Must(t, cmd.Start())
	close(started)
	if err := cmd.Wait(); err == nil {
		t.Error("it ended well")
	}
	close(killed)
	mustExit(t, 1, "has no backup.json", "restore", b.dest, t.TempDir())
	if out := b.backup(); strings.Contains(out, " 0 bytes; removed") {
		t.Errorf("everything was fetched again: %s", out)
	}
	same(t, "restored", b.restored(), want)
}

// A server that is killed and comes back is waited for.
func TestBackupServerIsKilled(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	want := show(t, b.server.Addr)
	through := faultyProxy(t, b.server.Addr, 5, func() {
		if err := b.server.Kill(); err != nil {
			t.Error(err)
		}
		b.server = b.server.Again(t)
	})
	clitest.Must(t, strings.TrimPrefix(through, "http://"), "", "backup", b.dest)
	same(t, "restored", b.restored(), want)
}

func dirBytes(t *testing.T, dir string) (total int64) {
	entries, err := os.ReadDir(dir)
	testkit.Must(t, err)
	for _, e := range entries {
		info, err := e.Info()
		testkit.Must(t, err)
		total += info.Size()
	}
	return total
}

// failing is a log that cannot be read from some read on.
type failing struct {
	*backup.Offline
	left int
}

var errBrokenOff = errors.New("broken off")

func (f *failing) Read(ctx context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	f.left--
	if f.left < 0 {
		return 0, errBrokenOff
	}
	return f.Offline.Read(ctx, p, b[:min(len(b), 300_000)], off)
}

// Broken off after every read in turn, the runs together copy what one would have, each of them more than the one
// before.
func TestBackupIsBrokenOffEverywhere(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	want := b.stopped()
	src, err := backup.OpenOffline(aof.OS(), b.server.Dir)
	testkit.Must(t, err)
	defer src.Close()
	runs, had := 0, int64(-1)
	for ; ; runs++ {
		_, err := backup.Run(t.Context(), &failing{src, 3}, aof.OS(), b.dest, backup.Options{})
		if err == nil {
			break
		}
		if !errors.Is(err, errBrokenOff) {
			t.Fatal(runs, err)
		}
		has := dirBytes(t, b.dest)
		if has <= had {
			t.Fatalf("run %d left %d bytes, the one before it %d", runs, has, had)
		}
		had = has
	}
	if runs < 10 {
		t.Errorf("only %d runs were broken off", runs)
	}
	dir := b.restore()
	if !bytes.Equal(digest(t, dir), want) {
		t.Error("the states differ")
	}
	ended, end := context.WithCancel(t.Context())
	end()
	_, err = backup.Run(ended, src, aof.OS(), filepath.Join(t.TempDir(), "other"), backup.Options{})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// A bit that has changed in any file of a backup is found, by that file's name.
func TestRestoreNamesDamage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	b.backup()
	files, err := filepath.Glob(filepath.Join(b.dest, "*[.@]*"))
	if err != nil || len(files) < 6 {
		t.Fatal(files, err)
	}
	l, err := backup.Load(aof.OS(), b.dest)
	testkit.Must(t, err)
	newest := uint64(0)
	for _, f := range l.Files {
		if f.IsCheckpoint() {
			newest = max(newest, f.Last)
		}
	}
	for _, path := range files {
		if strings.Contains(path, "checkpoint-") && !strings.Contains(path, fmt.Sprintf("%020d", newest)) {
			continue // the end does not need it
		}
		info, err := os.Stat(path)
		testkit.Must(t, err)
		flipBit(t, path, info.Size()/2)
		dir := filepath.Join(t.TempDir(), "x")
		r, err := backup.Restore(aof.OS(), b.dest, dir, backup.Target{})
		if err != nil || !strings.Contains(fmt.Sprint(r.Damage), filepath.Base(path)) || r.Messages == 0 {
			t.Errorf("%s: %+v, %v", filepath.Base(path), r, err)
		}
		flipBit(t, path, info.Size()/2)
	}
	// What was lost is fetched again.
	testkit.Must(t, os.Remove(files[0]))
	if out := b.backup(); strings.Contains(out, "fetched 0 files") {
		t.Error(out)
	}
	b.restore()
}

// A directory has one backup of one log, and one writer.
func TestBackupIntoTheWrongPlace(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	b.backup()
	lock, err := aof.OS().Lock(b.dest)
	testkit.Must(t, err)
	b.refusedBackup("another backup", b.dest)
	testkit.Must(t, lock.Close())
	other := onServer(t, proc.Run(t, proc.Options{}))
	other.c.MustProduce(t, "t", 0, []byte("x"))
	other.refusedBackup("a different log", b.dest)
	full := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(full, "letter.txt"), nil, 0o600))
	b.refusedBackup("letter.txt", full)
	// What is restored is another log, too.
	dir := b.restore()
	src, err := backup.OpenOffline(aof.OS(), dir)
	testkit.Must(t, err)
	defer src.Close()
	if _, err := backup.Run(t.Context(), src, aof.OS(), b.dest, backup.Options{}); !errors.Is(err, backup.ErrForeign) {
		t.Error(err)
	}
}

// Of the newest points there are as many as are asked for, and no file that none of them needs.
func TestBackupKeepsPoints(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	for range 4 {
		b.change(3)
		b.backup()
	}
	b.change(4)
	b.backup("--keep", "2")
	l, err := backup.Load(aof.OS(), b.dest)
	if err != nil || len(l.Points) != 2 {
		t.Fatalf("%+v %v", l.Points, err)
	}
	entries, err := os.ReadDir(b.dest)
	if err != nil || len(entries) != len(l.Files)+2 {
		t.Errorf("%d files, %d are listed: %v %v", len(entries), len(l.Files), entries, err)
	}
	b.restored("--index", fmt.Sprint(l.Points[0].Index))
	mustExit(t, 2, "", "backup", b.dest, "--keep", "-1", "--server", b.server.Addr)
}

// segmentsOf lists a directory's segments.
func segmentsOf(t *testing.T, dir string) []string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(dir, "*.aof"))
	if err != nil || len(all) < 4 {
		t.Fatal(all, err)
	}
	slices.Sort(all)
	return all
}

// Whatever a backup has is put in the place of what is damaged.
func TestRepairFromABackup(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := stocked(t)
	b.backup()
	b.change(3)
	mustExit(t, 1, "in use", "repair", b.server.Dir)
	want, dir := b.stopped(), b.server.Dir
	mustExit(t, 0, "\nok\n", "repair", dir)
	all := segmentsOf(t, dir)
	sealed, last := all[1], all[len(all)-1]
	for _, c := range []struct {
		name   string
		damage func()
	}{
		{"a frame", func() { flipBit(t, sealed, 200_000) }},
		{"frames of several segments", func() {
			flipBit(t, sealed, 100_000)
			flipBit(t, all[2], 300_000)
			flipBit(t, last, 4200)
		}},
		{"a header", func() { flipBit(t, sealed, 30) }},
		{"the last header", func() { flipBit(t, last, 30) }},
		{"a missing segment", func() { testkit.Must(t, os.Remove(sealed)) }},
		{"the oldest segment", func() { testkit.Must(t, os.Remove(all[0])) }},
		{"a short one", func() { testkit.Must(t, os.Truncate(sealed, 1_000_000)) }},
		{"all checkpoints", func() {
			cs, _ := filepath.Glob(filepath.Join(dir, "*.ckp"))
			for _, c := range cs {
				flipBit(t, c, 100)
			}
			flipBit(t, sealed, 5000)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.damage()
			mustExit(t, 3, "nothing was changed", "repair", dir, "--from", b.dest)
			mustExit(t, 3, "damage", "repair", dir)
			mustExit(t, 0, "nothing is lost", "repair", dir, "--from", b.dest, "--yes")
			mustExit(t, 0, "\nok\n", "repair", dir)
			if !bytes.Equal(digest(t, dir), want) {
				t.Error("the state is another one")
			}
		})
	}
	aside, err := os.ReadDir(filepath.Join(dir, "quarantine"))
	if err != nil || len(aside) < 7 {
		t.Errorf("%v %v", aside, err)
	}
	mustExit(t, 2, "usage", "repair", dir, dir)
	mustExit(t, 1, "holds no log", "repair", t.TempDir())
}

// Any node of a cluster can be asked; what it has becomes a single node's log, or a new cluster's first node.
func TestBackupOfAClustersFollower(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	// The test keeps its connection to the first leader, which must not lose its place on a busy machine.
	g := cluster.Run(t, 3, proc.Options{Args: append([]string{cluster.IgnorePriorities}, cluster.LongTimeouts...)})
	b := onServer(t, g.Leader().Process())
	b.fill()
	b.change(1)
	stop := b.load()
	follower := g.Follower()
	testkit.Eventually(t, "some segments are full", func() bool {
		clitest.Must(t, follower.Addr(), "", "backup", b.dest)
		l, err := backup.Load(aof.OS(), b.dest)
		return err == nil && len(l.Files) > 4
	})
	stop()
	b.change(2)
	b.list()
	index := b.now().Index
	testkit.Eventually(t, "the follower has it all", func() bool {
		s, err := g.Status(follower)
		return err == nil && s.Applied >= index
	})
	want := show(t, g.Leader().Addr())
	clitest.Must(t, follower.Addr(), "", "backup", b.dest)
	same(t, "a single node", b.restored("--index", fmt.Sprint(index)), want)

	// A node's directory that was stopped says the same.
	g.Stop(follower)
	clitest.Must(t, follower.Addr(), "", "backup", b.dest, "--data-dir", follower.Process().Dir)
	same(t, "of its directory", b.restored("--index", fmt.Sprint(index)), want)

	dir := b.restore()
	if _, err := os.Stat(filepath.Join(dir, "raft.state")); err == nil {
		t.Error("the restored directory knows a cluster")
	}
	again := cluster.Prepare(t, 3, proc.Options{})
	testkit.Must(t, os.CopyFS(again.Nodes[0].Settings().Dir, os.DirFS(dir)))
	again.Start(again.Nodes...)
	var leads visible
	testkit.Eventually(t, "a leader shows everything", func() bool {
		leads = show(t, again.Leader().Addr())
		return leads["churn/0"] != ""
	})
	for _, path := range []string{"churn/0", "churn/1", "kept/0", "/broker/groups", "/broker/schemas"} {
		if leads[path] != want[path] {
			t.Errorf("the new cluster: %s differs", path)
		}
	}
}
