package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/broker"
	"ayder/internal/clock"
	"ayder/internal/metrics"
	"ayder/internal/slow"
)

const (
	restoreProgress = 5 * time.Second  // between two lines in the log during a restore
	ownerCheckMax   = 10 * time.Second // for which a start waits to hear whether its only copy is still its own
)

// openArchive returns the place of the continuous backup, or nil. It makes no request.
func openArchive(o *Options) (*archive.Archive, error) {
	b := &o.Config.Backup
	if b.To == "" {
		return nil, nil
	}
	a, err := archive.Open(o.OtherFS, b.Location(b.To), b.KeyFile)
	if err != nil {
		return nil, SettingsError{err}
	}
	if o.BackupStore != nil {
		a = a.On(o.BackupStore)
	}
	return a, nil
}

// restoreAndOpen calls open, after a restore from a if the settings ask for that. It takes the backup over only once
// open has succeeded. If another server has uploaded meanwhile, it calls undo, restores the rest, and opens again.
func restoreAndOpen(o *Options, a *archive.Archive, open, undo func() error) error {
	b, dir := &o.Config.Backup, o.Config.DataDir
	if a == nil || !b.RestoreIfEmpty || !backup.HoldsNoLog(o.FS, dir) {
		return open()
	}
	var shown time.Time
	var openErr error
	retrying := a.Retrying(func(err error, left time.Duration) {
		o.Logger.Warn("cannot read the backup; trying again", "from", b.To, "error", err, "for", left)
	})
	r, err := retrying.TakeOver(context.Background(), archive.Successor{
		FS: o.FS, Dir: dir, Compress: o.Config.CompressAfter != 0, Every: b.Every, Logger: o.Logger, Close: undo,
		Progress: func(done, total int64) {
			if time.Since(shown) >= restoreProgress {
				shown = time.Now()
				o.Logger.Info("restoring", "from", b.To, "bytes", done, "of", total)
			}
		},
		Open: func() error {
			o.finishingRestore = true
			openErr = open()
			o.finishingRestore = false
			return openErr
		},
	})
	switch {
	case openErr != nil:
		return openErr
	case errors.Is(err, archive.ErrEmpty):
		o.Logger.Info("there is no backup to restore yet", "from", b.To)
		return open()
	case err != nil:
		return fmt.Errorf("restore-if-empty: %w", err)
	}
	o.Logger.Info("restored", "from", b.To, "index", r.Index, "written", backup.ShowTime(r.TimeMs))
	if r.Evicted > 0 {
		o.Logger.Info("evicted messages were not in the backup, and are read from --tier-to", "messages", r.Evicted)
	}
	return nil
}

// startArchiving begins the continuous backup. An unreachable destination must not keep the server from starting.
//
// With --restore-if-empty the backup is the only copy that counts. If another server has taken it over, this one must
// acknowledge nothing more. If that is known at once, it must not start, and close says why. Later, abort is called.
func (st *store) startArchiving(a *archive.Archive, ages clock.Ages, abort func()) (mayStart bool) {
	c := &st.o.Config
	origin, _ := aof.ReadFile(st.o.FS, filepath.Join(c.DataDir, backup.OriginName)) // only a restored log has one
	st.archive = a.WithFS(st.backupFiles).NewWriter(archived{st}, archive.Options{
		Every: c.Backup.Every, Keep: c.Backup.Keep, Reread: c.Backup.Reread, Origin: string(origin),
		Replica: st.cluster != nil, Volume: archived{st}, Now: st.o.Clock.Now, Ages: ages, Logger: st.o.Logger,
	})
	if c.Backup.RestoreIfEmpty {
		ctx, cancel := context.WithTimeout(st.lifetime, ownerCheckMax)
		defer cancel()
		st.archive.CheckOwner(ctx)
	}
	if st.displaced() {
		return false
	}
	abort = sync.OnceFunc(abort)
	round := func(time.Time) {
		st.archiveRound()
		if st.displaced() {
			abort()
		}
	}
	st.tasks.Go(func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with its policy
		background()
		round(time.Time{})
		st.o.Clock.Every(st.lifetime, c.Backup.Every, round)
	})
	return true
}

var errDisplaced = errors.New("restore-if-empty: no write of this server would be saved, so it takes none; " +
	"start it with an empty data directory, or with an empty destination in --backup-to")

func (st *store) displaced() bool {
	return st.o.Config.Backup.RestoreIfEmpty && st.archive.Stats.Stopped()
}

// backupFiles is the file system for a backup or a tier store in a directory. Only on the log's own disk does it share
// the log's budget: another may be slow, or hang, without harm to commits.
func (st *store) backupFiles(own aof.FS, dir string) aof.FS {
	if own == st.o.FS && (own != aof.OS() || sameDevice(dir, st.o.Config.DataDir)) {
		return st.log.Background(slow.Backup)
	}
	return own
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

// flushArchive uploads the last writes at a clean stop. What stays unsaved is an error only if the backup is the only
// copy. Otherwise the next start uploads it.
func (st *store) flushArchive() error {
	if st.archive == nil || !(st.stopping.Load() || st.displaced()) {
		return nil
	}
	c := &st.o.Config
	err := within(c.ShutdownTimeout, func(ctx context.Context) error {
		return st.archive.Flush(ctx, c.Backup.RestoreIfEmpty)
	})
	switch {
	case st.displaced():
		return errors.Join(err, errDisplaced)
	case err != nil && !c.Backup.RestoreIfEmpty:
		st.o.Logger.Error("cannot back up the last writes", "error", err)
		return nil
	}
	return err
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

// archiveMemory does not block.
func (st *store) archiveMemory() int64 {
	if st.archive == nil {
		return 0
	}
	return st.archive.Stats.MemoryBytes.Load()
}

// archived implements archive.Log and archive.Volume.
type archived struct{ *store }

func (a archived) Committed() uint64 { return a.Synced() }

func (a archived) Contents() (*aof.Contents, error) { return a.contents() }

func (a archived) Damaged() []uint64 { return a.log.Damaged() }

func (a archived) SegmentBytes() int64 { return a.log.SegmentPieceBytes() }

func (a archived) GrownPieces() []aof.Piece { return a.log.GrownPieces() }

func (a archived) FreeBytes() (int64, bool) {
	free, size := a.o.FS.Space(a.o.Config.DataDir)
	return int64(min(free, math.MaxInt64/2)) + a.log.FreeingBytes(), size > 0
}

func (a archived) Sound(p *aof.Piece) bool {
	if !p.IsCheckpoint() {
		return a.log.Verify(p.First) == nil
	}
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

// restoredTo returns where a restore or a repair's cut has left the log, or nil.
func (st *store) restoredTo() *broker.Fork {
	index, timeMs, found, err := backup.RestoredTo(st.o.FS, st.o.Config.DataDir)
	if err != nil {
		st.o.Logger.Warn("cannot read restored.to; a commit without a history may skip messages", "error", err)
	}
	if !found {
		return nil
	}
	return &broker.Fork{Index: index, TimeMs: timeMs}
}
