package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/internal/backup"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// What goes wrong with backups: clients and servers that are killed, files that change, disks that are damaged or full,
// and what puts a log together again.

// stocked is a server with some full segments and a bit of everything.
func stocked(t *testing.T) *backupTest {
	t.Helper()
	b := newBackupTest(t, proc.Run(t, proc.Options{Args: smallSegments}))
	b.change(1)
	body := bytes.Repeat([]byte("load"), 10_000)
	for sent := 0; len(b.now().Pieces) <= 5; sent++ {
		if sent == 5000 {
			t.Fatal("never: some segments are full")
		}
		mustProduce(t, b.c, "churn", sent%2, body)
	}
	b.change(2)
	b.list()
	return b
}

// stopped ends the server and returns its directory's digest.
func (b *backupTest) stopped() []byte {
	b.Helper()
	b.c.Close() // a stop waits for idle connections
	if _, err := b.server.Terminate(testkit.HangGuard); err != nil {
		b.Fatal(err)
	}
	return digest(b.T, b.server.Dir)
}

// faultyProxy stands before a server and calls at when the n-th file is asked for.
func faultyProxy(t *testing.T, addr string, n int64, at func()) string {
	t.Helper()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	var asked atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/admin/backup/") && asked.Add(1) == n {
			at()
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// A client that is killed has made no point, and the next run goes on where it was.
func TestBackupClientIsKilled(t *testing.T) {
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
	must(t, cmd.Start())
	close(started)
	if err := cmd.Wait(); err == nil {
		t.Error("it ended well")
	}
	close(killed)
	out, code := ayder(t, nil, "restore", b.dest, filepath.Join(t.TempDir(), "x"))
	if code == 0 || !strings.Contains(out, "has no backup.json") {
		t.Errorf("an interrupted backup passes for one: %d %s", code, out)
	}
	if out := b.backup(); strings.Contains(out, " 0 bytes; removed") {
		t.Errorf("everything was fetched again: %s", out)
	}
	same(t, "restored", b.restored(), want)
}

// A server that is killed and comes back is waited for.
func TestBackupServerIsKilled(t *testing.T) {
	t.Parallel()
	b := stocked(t)
	want := show(t, b.server.Addr)
	through := faultyProxy(t, b.server.Addr, 5, func() {
		if err := b.server.Kill(); err != nil {
			t.Error(err)
		}
		b.server = b.server.Again(t)
	})
	mustAsk(t, strings.TrimPrefix(through, "http://"), "", "backup", b.dest)
	same(t, "restored", b.restored(), want)
}

// failing is a log that cannot be read from some read on.
type failing struct {
	*backup.Offline
	left int
}

var errBrokenOff = errors.New("broken off")

func (f *failing) Read(ctx context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	if f.left--; f.left < 0 {
		return 0, errBrokenOff
	}
	return f.Offline.Read(ctx, p, b[:min(len(b), 300_000)], off)
}

// Broken off after every read in turn, the runs together copy what one would have, each of them more than the one
// before.
func TestBackupIsBrokenOffEverywhere(t *testing.T) {
	t.Parallel()
	b := stocked(t)
	want := b.stopped()
	src, err := backup.OpenOffline(b.server.Dir)
	must(t, err)
	defer src.Close()
	runs, had := 0, int64(-1)
	for ; ; runs++ {
		_, err := backup.Run(t.Context(), &failing{src, 3}, b.dest, backup.Options{})
		if err == nil {
			break
		}
		if !errors.Is(err, errBrokenOff) {
			t.Fatal(runs, err)
		}
		has := bytesIn(t, b.dest, "")
		if has <= had {
			t.Fatalf("run %d left %d bytes, the one before it %d", runs, has, had)
		}
		had = has
	}
	if runs < 10 {
		t.Errorf("only %d runs were broken off", runs)
	}
	dir := filepath.Join(t.TempDir(), "restored")
	if _, err := backup.Restore(b.dest, dir, backup.Target{}); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(digest(t, dir), want) {
		t.Error("the states differ")
	}
	ended, end := context.WithCancel(t.Context())
	end()
	_, err = backup.Run(ended, src, filepath.Join(t.TempDir(), "other"), backup.Options{})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// flipBit changes one bit of a file.
func flipBit(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, at); err == nil {
		b[0] ^= 8
		_, err = f.WriteAt(b, at)
	}
	must(t, err)
}

// A bit that has changed in any file of a backup is found, by that file's name.
func TestRestoreNamesDamage(t *testing.T) {
	t.Parallel()
	b := stocked(t)
	b.backup()
	files, err := filepath.Glob(filepath.Join(b.dest, "*[.@]*"))
	if err != nil || len(files) < 6 {
		t.Fatal(files, err)
	}
	l, err := backup.Load(b.dest)
	must(t, err)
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
		must(t, err)
		flipBit(t, path, info.Size()/2)
		dir := filepath.Join(t.TempDir(), "x")
		r, err := backup.Restore(b.dest, dir, backup.Target{})
		if err != nil || !strings.Contains(fmt.Sprint(r.Damage), filepath.Base(path)) || r.Messages == 0 {
			t.Errorf("%s: %+v, %v", filepath.Base(path), r, err)
		}
		flipBit(t, path, info.Size()/2)
	}
	// What was lost is fetched again.
	must(t, os.Remove(files[0]))
	if out := b.backup(); strings.Contains(out, "fetched 0 files") {
		t.Error(out)
	}
	if _, err := backup.Restore(b.dest, filepath.Join(t.TempDir(), "x"), backup.Target{}); err != nil {
		t.Error(err)
	}
}

// A directory has one backup of one log, and one writer.
func TestBackupIntoTheWrongPlace(t *testing.T) {
	t.Parallel()
	b := stocked(t)
	b.backup()
	lock, err := aof.OS().Lock(b.dest)
	must(t, err)
	if out, code := ask(t, b.server.Addr, "", "backup", b.dest); code != 1 || !strings.Contains(out, "another backup") {
		t.Errorf("two at once: %d %s", code, out)
	}
	must(t, lock.Close())
	other := runSmall(t, proc.Options{})
	mustProduce(t, other.Connect(t), "t", 0, []byte("x"))
	if out, code := ask(t, other.Addr, "", "backup", b.dest); code != 1 || !strings.Contains(out, "a different log") {
		t.Errorf("another log: %d %s", code, out)
	}
	full := t.TempDir()
	must(t, os.WriteFile(filepath.Join(full, "letter.txt"), nil, 0o600))
	if out, code := ask(t, b.server.Addr, "", "backup", full); code != 1 || !strings.Contains(out, "letter.txt") {
		t.Errorf("a directory in use: %d %s", code, out)
	}
	// What is restored is another log, too.
	dir := filepath.Join(t.TempDir(), "restored")
	if _, err := backup.Restore(b.dest, dir, backup.Target{}); err != nil {
		t.Fatal(err)
	}
	src, err := backup.OpenOffline(dir)
	must(t, err)
	defer src.Close()
	if _, err := backup.Run(t.Context(), src, b.dest, backup.Options{}); !errors.Is(err, backup.ErrForeign) {
		t.Error(err)
	}
}

// Of the newest points there are as many as are asked for, and no file that none of them needs.
func TestBackupKeepsPoints(t *testing.T) {
	t.Parallel()
	b := stocked(t)
	for range 4 {
		b.change(3)
		b.backup()
	}
	b.change(4)
	b.backup("--keep", "2")
	l, err := backup.Load(b.dest)
	if err != nil || len(l.Points) != 2 {
		t.Fatalf("%+v %v", l.Points, err)
	}
	entries, err := os.ReadDir(b.dest)
	if err != nil || len(entries) != len(l.Files)+2 {
		t.Errorf("%d files, %d are listed: %v %v", len(entries), len(l.Files), entries, err)
	}
	b.restored("--index", fmt.Sprint(l.Points[0].Index))
	if out, code := ask(t, b.server.Addr, "", "backup", b.dest, "--keep", "-1"); code != 2 {
		t.Errorf("%d %s", code, out)
	}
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

// mustRepair runs ayder repair.
func mustRepair(t *testing.T, status int, want string, args ...string) string {
	t.Helper()
	out, code := ayder(t, nil, append([]string{"repair"}, args...)...)
	if code != status || !strings.Contains(out, want) {
		t.Fatalf("repair %v: %d, want %d and %q:\n%s", args, code, status, want, out)
	}
	return out
}

// Whatever a backup has is put in the place of what is damaged.
func TestRepairFromABackup(t *testing.T) {
	t.Parallel()
	b := stocked(t)
	b.backup()
	b.change(3)
	mustRepair(t, 1, "in use", b.server.Dir)
	want, dir := b.stopped(), b.server.Dir
	mustRepair(t, 0, "\nok\n", dir)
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
		{"a missing segment", func() { must(t, os.Remove(sealed)) }},
		{"the oldest segment", func() { must(t, os.Remove(all[0])) }},
		{"a short one", func() { must(t, os.Truncate(sealed, 1_000_000)) }},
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
			mustRepair(t, 3, "nothing was changed", dir, "--from", b.dest)
			mustRepair(t, 3, "damage", dir)
			mustRepair(t, 0, "nothing is lost", dir, "--from", b.dest, "--yes")
			mustRepair(t, 0, "\nok\n", dir)
			if !bytes.Equal(digest(t, dir), want) {
				t.Error("the state is another one")
			}
		})
	}
	aside, err := os.ReadDir(filepath.Join(dir, "quarantine"))
	if err != nil || len(aside) < 7 {
		t.Errorf("%v %v", aside, err)
	}
	mustRepair(t, 2, "usage", dir, dir)
	mustRepair(t, 1, "holds no log", t.TempDir())
}

// Any node of a cluster can be asked; what it has becomes a single node's log, or a new cluster's first node.
func TestBackupOfAClustersFollower(t *testing.T) {
	t.Parallel()
	// The test keeps its connection to the first leader, which must not lose its place on a busy machine.
	patient := []string{ignorePriorities, "--raft-heartbeat-ms=2s", "--raft-election-ms=2s", "--raft-lease-ms=2s"}
	g := runGroup(t, 3, proc.Options{Args: patient})
	c, err := testkit.Dial(g.leader().http)
	must(t, err)
	b := &backupTest{T: t, c: c, server: g.leader().Server, dest: filepath.Join(t.TempDir(), "dest")}
	b.fill()
	b.change(1)
	stop := b.load()
	follower := g.others(g.leader())[0]
	testkit.Eventually(t, "some segments are full", func() bool {
		mustAsk(t, follower.http, "", "backup", b.dest)
		l, err := backup.Load(b.dest)
		return err == nil && len(l.Files) > 4
	})
	stop()
	b.change(2)
	b.list()
	index := b.now().Index
	testkit.Eventually(t, "the follower has it all", func() bool {
		s, err := follower.status()
		return err == nil && s.Applied >= index
	})
	want := show(t, g.leader().http)
	mustAsk(t, follower.http, "", "backup", b.dest)
	same(t, "a single node", b.restored("--index", fmt.Sprint(index)), want)

	// A node's directory that was stopped says the same.
	if _, err := follower.Terminate(testkit.HangGuard); err != nil {
		t.Fatal(err)
	}
	mustAsk(t, follower.http, "", "backup", b.dest, "--data-dir", follower.Dir)
	same(t, "of its directory", b.restored("--index", fmt.Sprint(index)), want)

	dir := filepath.Join(t.TempDir(), "founder")
	if _, err := backup.Restore(b.dest, dir, backup.Target{}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "raft.state")); err == nil {
		t.Error("the restored directory knows a cluster")
	}
	again := newGroup(t, 3, proc.Options{})
	must(t, os.CopyFS(again.nodes[0].options.Dir, os.DirFS(dir)))
	again.start(again.nodes...)
	var leads visible
	again.eventually("a leader shows everything", func() bool {
		leads = show(t, again.leader().http)
		return leads["churn/0"] != ""
	})
	for _, path := range []string{"churn/0", "churn/1", "kept/0", "/broker/groups", "/broker/schemas"} {
		if leads[path] != want[path] {
			t.Errorf("the new cluster: %s differs", path)
		}
	}
}
