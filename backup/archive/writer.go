package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/backup/objstore"
)

// errForeign stops a Writer for good.
var errForeign = errors.New("the backup destination holds a different log")

// Log is the running log. Its methods may block.
type Log interface {
	// Committed is the index that Contents would have now. It costs next to nothing.
	Committed() uint64
	Contents() (*aof.Contents, error)
	// ReadPiece is like that of aof.Log.
	ReadPiece(name, id string, p []byte, off int64) (int, error)
	// Sound verifies a checkpoint.
	Sound(checkpoint *aof.Piece) bool
	// Current is false on a node that may be missing its cluster's newest writes.
	Current() bool
}

// Options of a Writer.
type Options struct {
	Every, Keep time.Duration
	Origin      string // the text of the directory's backup.OriginName, if it has one
	Replica     bool   // the log is a cluster node's, whose files may be replaced by the leader's
	Now         func() time.Time
	Logger      *slog.Logger
}

// Stats is how a Writer is doing. Any goroutine may read it.
type Stats struct {
	FreshMs         atomic.Int64 // when the archive last had every write; at first, the start
	Index           atomic.Uint64
	Failure         atomic.Pointer[Failure] // why it is failing, or nil
	Requests, Bytes atomic.Uint64           // a listing counts once; bytes that were uploaded
}

// Failing reports that the last round has failed.
func (s *Stats) Failing() bool { return s.Failure.Load() != nil }

// Failure is why a round has failed.
type Failure struct {
	Reason string
	Final  bool // there will be no other round
}

// Writer keeps an archive up with a log. It belongs to one goroutine.
type Writer struct {
	Stats Stats

	a   *Archive
	log Log
	o   Options
	id  string

	probed, loaded  bool
	verified        bool   // the state has been compared with the log
	writerAtStart   string // the writer of the newest step at the start
	otherWriterSeen bool   // another writer has added steps since
	stopped         bool
	lastFailure     string // that was logged last

	state
	points         []marker
	needsPoint     bool              // frames or objects are missing, so only a point can follow
	reusableBlobs  map[string]uint64 // the numbers of the blobs since the point, by their sums
	nextPointFiles map[string]file   // uploaded for the next point
	buffer         []byte            // for a chunk; producers make no garbage, so ours alone would wake the collector

	wrote, extended, reviewed, expired time.Time
	expiredAt                          uint64 // the newest step then
}

// NewWriter begins nothing: the owner calls Round.
func (a *Archive) NewWriter(log Log, o Options) *Writer {
	w := &Writer{log: log, o: o, id: rand.Text()}
	w.a = &Archive{a.name, countingStore{a.store, &w.Stats}, a.key}
	w.Stats.FreshMs.Store(o.Now().UnixMilli())
	return w
}

// Round uploads what is new, and makes a point or expires old ones if that is due.
func (w *Writer) Round(ctx context.Context) { w.run(ctx, true) }

// Flush only uploads what is new.
func (w *Writer) Flush(ctx context.Context) { w.run(ctx, false) }

func (w *Writer) run(ctx context.Context, maintain bool) {
	if w.stopped {
		return
	}
	err := w.round(ctx, maintain)
	if errors.Is(err, objstore.ErrExists) { // perhaps by a request of ours whose response was lost
		if err = w.catchUp(ctx); err == nil {
			err = w.round(ctx, maintain)
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	text := ""
	var failure *Failure
	w.stopped = errors.Is(err, errForeign)
	if err != nil {
		text = err.Error()
		failure = &Failure{Reason: text, Final: w.stopped}
	}
	w.Stats.Failure.Store(failure)
	switch {
	case w.stopped:
		w.o.Logger.Error("the backup has stopped: restore from that destination, or give --backup-to an empty one",
			"to", w.a.name, "error", err)
	case text == w.lastFailure:
	case err != nil:
		w.o.Logger.Error("cannot back up; trying again", "to", w.a.name, "error", err)
	default:
		w.o.Logger.Info("the backup works again", "to", w.a.name)
	}
	w.lastFailure = text
}

func (w *Writer) round(ctx context.Context, maintain bool) error {
	now, hasNewFrames := w.o.Now(), w.log.Committed() != w.Index
	// The number of the next step guards against another writer only until that one's steps expire.
	if !w.loaded || (hasNewFrames && now.Sub(w.wrote) > w.o.Keep/2) {
		if err := w.load(ctx); err != nil {
			return err
		}
	}
	if !w.verified && w.log.Committed() < w.Index && !w.log.Current() {
		return nil // a node that has just started has yet to learn what is committed
	}
	review := maintain && now.Sub(w.reviewed).Abs() >= w.maintenanceInterval()
	if !hasNewFrames && w.verified && !w.needsPoint && !review {
		w.noteFresh(now)
	} else if c, err := w.uploadNewFrames(ctx); err != nil || c.Index == 0 {
		return err
	} else if w.needsPoint || (maintain && w.pointDue(c, review)) {
		if err := w.makePoint(ctx, c); err != nil {
			return err
		}
	}
	if review {
		w.reviewed = now
	}
	if err := cmp.Or(w.writeMarker(ctx), w.checkRestorable()); err != nil || !maintain {
		return err // nothing expires, because older points may have what the newest lacks
	}
	return w.expire(ctx)
}

// checkRestorable returns the reason why the newest state cannot be restored, although it was uploaded. A cluster node
// may only seem to lack messages, which entries that it had yet to apply at its start have deleted.
func (w *Writer) checkRestorable() error {
	if i := slices.IndexFunc(w.Files, func(f file) bool { return f.Damaged }); i >= 0 {
		return fmt.Errorf("%s is damaged in the log, and so in the backup; see ayder check", w.Files[i].Name)
	}
	if w.Seq > 0 && w.Point.Incomplete && !w.o.Replica {
		return errors.New("the log lacks messages, and so does the backup; see ayder check")
	}
	return nil
}

// maintenanceInterval is how often the writer checks what the log has deleted, and expires old points.
func (w *Writer) maintenanceInterval() time.Duration { return min(w.o.Keep/8, 24*time.Hour) }

func (w *Writer) noteFresh(at time.Time) {
	w.Stats.Index.Store(w.Index)
	if w.log.Current() {
		w.Stats.FreshMs.Store(at.UnixMilli())
	}
}

// load reads where the archive stands.
func (w *Writer) load(ctx context.Context) error {
	if err := w.probe(ctx); err != nil {
		return err
	}
	points, head, err := w.a.listPoints(ctx)
	if err != nil {
		return err
	}
	if w.loaded && head == w.Seq {
		w.wrote = w.o.Now()
		return nil
	}
	s, err := w.a.newest(ctx, points, head)
	if errors.Is(err, errDamaged) {
		return fmt.Errorf("%w; if that cannot be fixed, give --backup-to an empty destination", err)
	} else if err != nil {
		return err
	}
	spare, err := w.a.findReusableBlobs(ctx, &s)
	if err != nil {
		return err
	}
	if !w.loaded {
		w.writerAtStart = s.Writer
		w.o.Logger.Info("backing up", "to", w.a.name, "every", w.o.Every, "has_index", s.Index)
	}
	w.state, w.points, w.reusableBlobs, w.nextPointFiles, w.wrote = s, points, spare, map[string]file{}, w.o.Now()
	w.loaded = true
	w.markUnverified()
	return nil
}

// markUnverified is called after steps were read from the store: they have yet to be compared with the log.
func (w *Writer) markUnverified() {
	w.otherWriterSeen, w.verified = w.otherWriterSeen || (w.Writer != w.id && w.Writer != w.writerAtStart), false
}

// probe tries every kind of request that a listing does not. If it is cut short, expiry removes its object.
func (w *Writer) probe(ctx context.Context) error {
	if w.probed {
		return nil
	}
	name, store := blobs+"/"+number(0)+"-"+rand.Text(), w.a.store
	if err := store.Put(ctx, name, []byte(w.id), false); err != nil {
		return err
	}
	again := store.Put(ctx, name, []byte(w.id), true)
	if again != nil && !errors.Is(again, objstore.ErrExists) {
		return again
	}
	if b, err := store.Get(ctx, name); err != nil || string(b) != w.id {
		return cmp.Or(err, errors.New("the store does not return what was written to it"))
	}
	if again == nil {
		w.o.Logger.Warn("the store ignores conditional writes: a second server that backs up to the same destination "+
			"would overwrite this backup unnoticed", "to", w.a.name)
	}
	if err := store.Delete(ctx, name); err != nil {
		w.o.Logger.Warn("cannot delete from the backup, so nothing will expire", "to", w.a.name, "error", err)
	}
	w.probed = true
	return nil
}

// catchUp applies the steps that have appeared after the known ones.
func (w *Writer) catchUp(ctx context.Context) error {
	for {
		b, err := w.a.get(ctx, stepName(w.Seq+1))
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		}
		if err == nil {
			err = w.applyStep(b)
		}
		if err != nil {
			return err
		}
		w.markUnverified()
	}
}

// applyStep applies the next step.
func (w *Writer) applyStep(object []byte) error {
	if err := w.apply(w.Seq+1, object); err != nil {
		return err
	}
	w.wrote = w.o.Now()
	if w.since.seq == w.Seq {
		w.needsPoint, w.reusableBlobs, w.nextPointFiles = false, map[string]uint64{}, map[string]file{}
	}
	return nil
}

// commit writes the next step.
func (w *Writer) commit(ctx context.Context, s step, inline []byte) error {
	s.Seq, s.Prev, s.Writer = w.Seq+1, w.sum, w.id
	head, err := json.Marshal(s)
	if err != nil {
		return err
	}
	name, object := stepName(s.Seq), slices.Concat(head, []byte("\n"), inline)
	if err := w.a.store.Put(ctx, name, w.a.seal(name, object), true); err != nil {
		return err
	}
	return w.applyStep(object)
}

// writeMarker writes the newest point's marker, if it is missing.
func (w *Writer) writeMarker(ctx context.Context) error {
	if n := len(w.points); w.Seq == 0 || (n > 0 && w.points[n-1] == w.since) {
		return nil
	}
	err := w.a.store.Put(ctx, w.since.object(), []byte("\n"), false)
	if err == nil {
		w.points = append(w.points, w.since)
	}
	return err
}

// checkDivergence makes sure that the archive holds a prefix of the log, or is where the log was restored from. A
// cloned or rolled back disk has the same ids, so the bytes of the newest segment that both have are compared.
func (w *Writer) checkDivergence(c *aof.Contents) error {
	switch {
	case w.Seq == 0 || (w.Point.Log != c.Log && w.sum == w.o.Origin):
		return nil
	case w.Point.Log != c.Log && w.o.Origin != "":
		return fmt.Errorf("%w: log %s has written there, and this log was not restored from its newest state",
			errForeign, w.Point.Log)
	case w.Point.Log != c.Log:
		return fmt.Errorf("%w: it holds log %s, and this is log %s", errForeign, w.Point.Log, c.Log)
	case w.otherWriterSeen:
		return fmt.Errorf("%w: a clone of this server writes there", errForeign)
	case c.Index < w.Index && w.o.Replica:
		return fmt.Errorf("the backup reaches index %d, which this node has not reached yet", w.Index)
	case c.Index < w.Index:
		return fmt.Errorf("%w: it reaches index %d, so this log is a clone or was rolled back", errForeign, w.Index)
	}
	pieces := byKey(c)
	for _, f := range slices.Backward(w.Files) {
		p := pieces[keyOf(&f.Piece)]
		if f.IsCheckpoint() || f.Damaged || len(f.Chunks) == 0 || (p == nil && (w.o.Replica || !hasDiverged(&f, c))) {
			continue
		}
		last := f.Chunks[len(f.Chunks)-1]
		if p != nil && p.Size >= f.Size {
			b, err := w.readLog(nil, p, f.Size-last.Size, last.Size)
			if err != nil || sumOf(b) == last.Sum {
				return err
			}
		}
		return fmt.Errorf("%w: its copy of %s differs, so this log is a clone, was rolled back, or is damaged",
			errForeign, f.Name)
	}
	return nil
}

// hasDiverged reports whether the log has appended frames of f to another file. Rewriting does not explain that.
func hasDiverged(f *file, c *aof.Contents) bool {
	return slices.ContainsFunc(c.Pieces, func(p aof.Piece) bool {
		return !p.IsCheckpoint() && !p.Rewritten && !f.Rewritten && p.First <= f.Last && f.First <= p.Last
	})
}

func byKey(c *aof.Contents) map[string]*aof.Piece {
	pieces := make(map[string]*aof.Piece, len(c.Pieces))
	for i := range c.Pieces {
		pieces[keyOf(&c.Pieces[i])] = &c.Pieces[i]
	}
	return pieces
}

// uploadNewFrames uploads the new frames, with a step for each segment. If the log no longer has them all, it sets
// needsPoint.
func (w *Writer) uploadNewFrames(ctx context.Context) (*aof.Contents, error) {
	w.extended = w.o.Now()
	c, err := w.log.Contents()
	if err == nil && !w.verified {
		err = w.checkDivergence(c)
	}
	if err != nil {
		return nil, err
	}
	w.verified = true
	w.needsPoint = w.needsPoint || (c.Index > 0 && (w.Seq == 0 || w.Point.Log != c.Log))
	for i := 0; i < len(c.Pieces) && !w.needsPoint; i++ {
		p, from := &c.Pieces[i], int64(0)
		if p.IsCheckpoint() || p.Last <= w.Index {
			continue
		}
		if last := w.last(); keyOf(&last.Piece) == keyOf(p) {
			from = last.Size
		} else if w.needsPoint = p.Rewritten || p.First != w.Index+1; w.needsPoint {
			break
		}
		f, inline, err := w.upload(ctx, p, from, p.Size, p.Size-from <= inlineBytes)
		if w.needsPoint = errors.Is(err, aof.ErrNotFound); w.needsPoint {
			break
		}
		if err == nil {
			timeMs := max(w.TimeMs, f.Chunks[len(f.Chunks)-1].TimeMs)
			err = w.commit(ctx, step{Index: p.Last, TimeMs: timeMs, Files: []file{f}}, inline)
		}
		if err != nil {
			return nil, err
		}
	}
	if !w.needsPoint {
		w.noteFresh(w.extended)
	}
	return c, nil
}

// uploadIfDue uploads new frames, so that a long job does not delay the backup.
func (w *Writer) uploadIfDue(ctx context.Context) (err error) {
	if !w.needsPoint && w.o.Now().Sub(w.extended) >= w.o.Every {
		_, err = w.uploadNewFrames(ctx)
	}
	return err
}

// countingStore is a store whose requests are counted.
type countingStore struct {
	store objstore.Store
	stats *Stats
}

func (c countingStore) Put(ctx context.Context, name string, data []byte, once bool) error {
	c.stats.Requests.Add(1)
	c.stats.Bytes.Add(uint64(len(data)))
	return c.store.Put(ctx, name, data, once)
}

func (c countingStore) Get(ctx context.Context, name string) ([]byte, error) {
	c.stats.Requests.Add(1)
	return c.store.Get(ctx, name)
}

func (c countingStore) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	c.stats.Requests.Add(1)
	return c.store.List(ctx, folder, after, visit)
}

func (c countingStore) Delete(ctx context.Context, name string) error {
	c.stats.Requests.Add(1)
	return c.store.Delete(ctx, name)
}
