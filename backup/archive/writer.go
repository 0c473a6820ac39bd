package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/internal/backoff"
	"ayder/internal/clock"
)

var (
	// errForeign stops a Writer for good.
	errForeign = errors.New("the backup destination holds a different log")
	// errChanged means that the store is not as the Writer has left it.
	errChanged = errors.New("somebody else is changing the backup destination")
	// errLogDamaged means that an upload was left out, because it would have made a sound backup unrestorable.
	errLogDamaged = errors.New("the backup keeps its sound copy until the log is repaired; see ayder check")
)

// Log is the running log. Its methods may block.
type Log interface {
	// Committed is the index that Contents would have now. It costs next to nothing.
	Committed() uint64
	Contents() (*aof.Contents, error)
	// ReadPiece is like that of aof.Log.
	ReadPiece(name, id string, p []byte, off int64) (int, error)
	// Sound verifies a piece. The log then knows of a damaged segment, and repairs it if it can.
	Sound(*aof.Piece) bool
	// Damaged lists the first indexes of the segments that are known to be damaged.
	Damaged() []uint64
	// Current is false on a node that may be missing its cluster's newest writes.
	Current() bool
}

// Options of a Writer.
type Options struct {
	Every   time.Duration // between two calls of Round
	Keep    time.Duration // how far back a restore must be able to go
	Reread  time.Duration // within which all that the archive keeps is read again; 0: never
	Origin  string        // the checksum of the step that this log was restored from, or empty
	Replica bool          // the log is a cluster node's, whose files may be replaced by the leader's
	Volume  Volume        // may be nil
	Now     func() time.Time
	Ages    clock.Ages // tells the age of a point, even if the wall clock has jumped
	Logger  *slog.Logger
}

// Writer copies a log into an archive as it grows, so that its newest state can be restored. Stats.Failure is set while
// that state is known not to restore. A Writer belongs to one goroutine, which calls Round at every interval.
//
// It writes numbered objects, the steps. Most add the log's new entries (frames) to the state before. A point is a step
// that lists all of the log's files (pieces), like a snapshot, and its marker is an object by which a listing finds it.
//
// Before it adds a step, a Writer loads the newest state from the store and compares it with the log. Its phases are:
//
//	      +----------------- storeChanged ------------------+
//	      v         loadedWhole             matchedLog      |
//	   Unloaded -----------------> Loaded -------------> Verified
//	      |                                               |    ^
//	      | loadMetLoss                          lostStep |    | repaired
//	      v         loadedBroken            matchedLog    v    |
//	BrokenUnloaded ------------> BrokenLoaded --------> BrokenVerified
//	      ^                                                 |
//	      +----------------- storeChanged ------------------+
//
// storeChanged also leads from each Loaded phase back to its Unloaded one, and a load that finds the steps whole again
// leads from BrokenUnloaded to Loaded. In a Broken phase the backup is never healthy; see checkRestorable. If the
// comparison shows another log, the Writer stops for good.
type Writer struct {
	Stats Stats

	a   *Archive
	log Log
	o   Options
	id  string // random, and part of every step, so that it knows its own

	pagesOfOne objstore.Store // the archive's, for probePaging

	phase       phase
	newest      state // the log as the archive has it after its last step
	points      []marker
	pendingStep *stepObject // the next step, while it is unknown whether the store has it
	needsPoint  bool        // frames or objects are missing, so only a point can follow
	lost        objectSet   // objects that the state needs, and that cannot be read

	storeState storeState
	uploads    uploads // since the newest point
	audits     audits  // list the store, to notice lost objects and delete expired ones
	rereads    rereadSchedule

	savedMs         uint64    // the time of the frame at Stats.Index
	lastFailure     string    // that was logged last
	uploadBeganAt   time.Time // when the latest upload of new frames began
	filesComparedAt time.Time // when the archive was last searched for files that have left the log
}

// NewWriter makes no request, and starts no goroutine.
func (a *Archive) NewWriter(log Log, o Options) *Writer {
	w := &Writer{log: log, o: o, id: rand.Text()}
	w.a = a.On(badBlockStore{countingStore{a.store, &w.Stats}})
	w.rereads.changed = map[string]bool{}
	w.pagesOfOne = countingStore{objstore.WithPagesOfOne(a.store), &w.Stats}
	w.Stats.FreshMs.Store(o.Now().UnixMilli())
	return w
}

// Round uploads what is new, and does the maintenance that is due.
func (w *Writer) Round(ctx context.Context) {
	if w.Stats.Stopped() {
		return
	}
	err := w.catchUp(ctx, true)
	// Expiry does not wait for an upload to succeed, which may need the room.
	if w.phase.isVerified() && !errors.Is(err, errForeign) && ctx.Err() == nil {
		if mustCatchUp := w.maintain(ctx, err != nil); mustCatchUp && err == nil {
			err = w.catchUp(ctx, false)
		}
	}
	w.noteMemory()
	if !errors.Is(ctx.Err(), context.Canceled) {
		w.warnOfVolume()
		w.report(cmp.Or(err, w.checkRestorable()))
	}
}

// CheckOwner finds out whether the archive is this log's, and uploads nothing. If it is not, the Writer has stopped.
// Other failures are left to Round.
func (w *Writer) CheckOwner(ctx context.Context) {
	if err := w.load(ctx); err == nil {
		if _, err = w.listLog(); errors.Is(err, errForeign) {
			w.report(err)
		}
	}
}

// Flush uploads what is new, for a log that takes no more writes. It tries again until ctx ends: after any failure with
// retryAnyError, and otherwise while the store is unavailable. Its error says what is not saved.
func (w *Writer) Flush(ctx context.Context, retryAnyError bool) error {
	var failure error
	if retryAnyError || !w.isCaughtUp() {
		w.storeState.checkedAt = time.Time{}
	}
	pauses := backoff.Exponential{Min: flushPauseMin, Max: flushPauseMax}
	for !w.Stats.Stopped() {
		err := cmp.Or(w.catchUp(ctx, false), w.checkRestorable())
		if w.isCaughtUp() {
			return nil
		}
		if failure == nil || ctx.Err() == nil { // the last try is only cut short
			failure = err
		}
		pause := pauses.Next()
		if errors.Is(err, errForeign) {
			w.report(err)
		} else if (!retryAnyError && !errors.Is(err, objstore.ErrUnavailable)) || !backoff.Sleep(ctx, pause) {
			break
		}
	}
	if f := w.Stats.Failure.Load(); failure == nil && f != nil {
		failure = errors.New(f.Reason)
	}
	return w.unsavedError(cmp.Or(failure, errors.New("the node has not caught up with its cluster")))
}

func (w *Writer) isCaughtUp() bool {
	end := w.log.Committed()
	isThisLog := w.phase.isVerified() || (w.phase.isLoaded() && w.o.Replica) // a replica may be behind its backup
	return end == 0 || (isThisLog && w.newest.Index >= end && !w.needsPoint && w.checkRestorable() == nil)
}

func (w *Writer) unsavedError(cause error) error {
	saved, end := w.Stats.Index.Load(), w.log.Committed()
	switch {
	case w.checkRestorable() != nil:
		return fmt.Errorf("the newest state in %s cannot be restored: %w", w.a.name, cause)
	case saved >= end:
		return cause
	case saved == 0:
		return fmt.Errorf("%s may lack any of the writes up to index %d: %w", w.a.name, end, cause)
	}
	return fmt.Errorf("%s lacks the writes from index %d to %d, made after %s: %w",
		w.a.name, saved+1, end, backup.ShowTime(w.savedMs), cause)
}

// catchUp uploads what the archive lacks. A point that is due but not urgent is made only with optionalPoint.
func (w *Writer) catchUp(ctx context.Context, optionalPoint bool) error {
	err := w.tryToCatchUp(ctx, optionalPoint)
	if errors.Is(err, errChanged) || (err != nil && w.undoJoin(ctx, err)) {
		err = w.tryToCatchUp(ctx, optionalPoint)
	}
	return err
}

func (w *Writer) tryToCatchUp(ctx context.Context, optionalPoint bool) error {
	now, hasNewFrames := w.o.Now(), w.log.Committed() != w.newest.Index
	if err := w.syncStoreState(ctx, hasNewFrames); err != nil {
		return err
	}
	if !w.phase.isVerified() && w.log.Committed() < w.newest.Index && !w.log.Current() {
		return nil // a node that has just started has yet to learn what is committed
	}
	pointBlocked := w.Stats.Warnings[WarnNoPoint].Load() != nil
	compareFiles := optionalPoint && (pointBlocked || now.Sub(w.filesComparedAt).Abs() >= w.maintenanceInterval())
	unchanged := !hasNewFrames && !w.needsPoint && !compareFiles && !w.outgrowsVolume()
	if unchanged && w.phase.isVerified() && w.checkRestorable() == nil {
		w.noteCaughtUp(now)
	} else if err := w.uploadFramesAndPoint(ctx, optionalPoint, compareFiles); err != nil {
		return err
	}
	if compareFiles {
		w.filesComparedAt = now
	}
	return w.writeMarker(ctx)
}

// uploadFramesAndPoint makes a point only if one is needed or due.
func (w *Writer) uploadFramesAndPoint(ctx context.Context, optionalPoint, compareFiles bool) error {
	if !w.phase.isVerified() { // before the probe: a full store must still expire, and a foreign one get no write
		if _, err := w.listLog(); err != nil {
			return err
		}
	}
	if err := w.probeStore(ctx); err != nil {
		return err
	}
	c, err := w.uploadNewFrames(ctx)
	urgent := w.needsPoint || w.outgrowsVolume() // a stop may be followed by a restore onto the same volume
	if err != nil || c.Index == 0 || !(optionalPoint || urgent) {
		return err
	}
	if urgent || w.pointDue(c, compareFiles) {
		err = w.makePoint(ctx, c)
	}
	if w.needsPoint || (err != nil && !errors.Is(err, errLogDamaged)) {
		return err
	}
	w.warn(WarnNoPoint, wrap("it makes no new point", err))
	return nil
}

// listLog compares the first list after a load with the archive.
func (w *Writer) listLog() (*aof.Contents, error) {
	c, err := w.log.Contents()
	if err == nil && !w.phase.isVerified() {
		err = w.checkDivergence(c)
	}
	if err != nil {
		return nil, err
	}
	if w.storeState.earlierWritersEnd == nil || w.otherWriterSeen() {
		w.storeState.earlierWritersEnd = &step{
			Index: max(c.Index, w.newest.Index), TimeMs: max(c.TimeMs, w.newest.TimeMs),
		}
	}
	w.phase.matchedLog()
	w.needsPoint = w.needsPoint || (c.Index > 0 && (w.newest.Point == nil || w.newest.Point.Log != c.Log))
	return c, nil
}

// checkRestorable returns the reason why the newest state cannot be restored, or nil if none is known.
func (w *Writer) checkRestorable() error {
	damaged := slices.IndexFunc(w.newest.Files, func(f file) bool { return f.Damaged })
	switch {
	case w.phase.isBroken() || len(w.lost) > 0:
		return errors.New("objects of the backup are missing, archived or changed; uploading them again")
	case damaged >= 0:
		return damagedInBoth(w.newest.Files[damaged].Name)
	case w.newest.Point != nil && w.newest.Point.Incomplete:
		return errors.New("the log lacks messages, and so does the backup; see ayder check")
	}
	return nil
}

func damagedInBoth(name string) error {
	return fmt.Errorf("%s is damaged in the log, and so in the backup; see ayder check", name)
}

// maintenanceInterval is how often the writer checks what the log has deleted, and audits the store.
func (w *Writer) maintenanceInterval() time.Duration { return min(w.o.Keep/8, 24*time.Hour) }

func (w *Writer) noteCaughtUp(at time.Time) {
	w.Stats.Index.Store(w.newest.Index)
	w.savedMs = w.newest.TimeMs
	if w.log.Current() && w.checkRestorable() == nil {
		w.Stats.FreshMs.Store(at.UnixMilli())
	}
}
