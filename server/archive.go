package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/internal/metrics"
	"ayder/internal/slow"
)

// restoreProgress is the time between two lines in the log during a restore.
const restoreProgress = 5 * time.Second

// openArchive returns the place of the continuous backup, or nil, and restores from it if the settings ask for that.
func openArchive(o *Options) (*archive.Archive, error) {
	b, dir := &o.Config.Backup, o.Config.DataDir
	if b.To == "" {
		return nil, nil
	}
	a, err := archive.Open(b.Location(b.To), b.KeyFile)
	if err != nil {
		return nil, SettingsError{err}
	}
	if o.BackupStore != nil {
		a = a.On(o.BackupStore)
	}
	if !b.RestoreIfEmpty || (backup.MustHoldLog(dir) == nil && !backup.RestoreUnfinished(o.FS, dir)) {
		return a, nil
	}
	var shown time.Time
	target := backup.Target{Compress: o.Config.CompressAfter != 0}
	r, err := a.Restore(context.Background(), dir, target, func(done, total int64) {
		if time.Since(shown) >= restoreProgress {
			shown = time.Now()
			o.Logger.Info("restoring", "from", b.To, "bytes", done, "of", total)
		}
	})
	switch {
	case errors.Is(err, archive.ErrEmpty):
		o.Logger.Info("there is no backup to restore yet", "from", b.To)
	case err != nil:
		return nil, fmt.Errorf("restore-if-empty: %w", err)
	default:
		o.Logger.Info("restored", "from", b.To, "index", r.Index, "written", backup.ShowTime(r.TimeMs))
	}
	return a, nil
}

// startArchiving begins the continuous backup. An unreachable destination must not keep the server from starting.
func (st *store) startArchiving(a *archive.Archive) {
	c := &st.o.Config
	origin, _ := os.ReadFile(filepath.Join(c.DataDir, backup.OriginName)) // only a restored log has one
	st.archive = a.Through(st.backupFiles).NewWriter(archived{st}, archive.Options{
		Every: c.Backup.Every, Keep: c.Backup.Keep, Origin: string(origin), Replica: st.cluster != nil,
		Now: st.o.Clock.Now, Logger: st.o.Logger,
	})
	st.tasks.Go(func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with its policy
		background()
		st.archiveRound()
		st.o.Clock.Every(st.lifetime, c.Backup.Every, func(time.Time) { st.archiveRound() })
	})
}

// backupFiles is the file system for a backup in a directory. Only on the log's own disk does it share the log's
// budget: another may be slow, or hang, without harm to commits.
func (st *store) backupFiles(dir string) aof.FS {
	if st.o.FS == aof.OS() && sameDevice(dir, st.o.Config.DataDir) {
		return st.log.Background(slow.Backup)
	}
	return aof.OS()
}

func sameDevice(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// archiveRound counts as housekeeping throughout, because its writes may go to the log's own disk.
func (st *store) archiveRound() {
	defer st.slow.Begin(slow.Backup).End()
	st.archive.Round(st.lifetime)
}

// flushArchive uploads the last writes at a clean stop.
func (st *store) flushArchive() {
	if st.archive != nil && st.stopping.Load() {
		_ = within(st.o.Config.ShutdownTimeout, func(ctx context.Context) error { st.archive.Flush(ctx); return nil })
	}
}

// archiveMetrics is nil without a continuous backup.
func (st *store) archiveMetrics() *metrics.Backup {
	if st.archive == nil {
		return nil
	}
	s := &st.archive.Stats
	return &metrics.Backup{
		Age: max(0, st.o.Clock.Now().Sub(time.UnixMilli(s.FreshMs.Load()))), Every: st.o.Config.Backup.Every,
		Index: s.Index.Load(), Failing: s.Failing(), Requests: s.Requests.Load(), Bytes: s.Bytes.Load(),
	}
}

// archived implements archive.Log.
type archived struct{ *store }

func (a archived) Committed() uint64 { return a.Synced() }

func (a archived) Contents() (*aof.Contents, error) { return a.contents() }

func (a archived) Sound(p *aof.Piece) bool {
	path := filepath.Join(a.o.Config.DataDir, p.Name)
	return repair.VerifyCheckpoint(a.log.Background(slow.Backup), path, p.Last) == nil
}

func (a archived) Current() bool {
	if a.cluster == nil {
		return true
	}
	s := a.cluster.Status()
	return s.FreshQuorum && s.CaughtUp
}
