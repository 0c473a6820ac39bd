package archive

import (
	"context"
	"errors"
	"sync/atomic"

	"ayder/backup/objstore"
	"ayder/internal/permission"
)

// Stats is how a Writer is doing. Any goroutine may read it.
type Stats struct {
	FreshMs         atomic.Int64 // when the archive last had every write; at first, the start
	Index           atomic.Uint64
	Failure         atomic.Pointer[Failure] // why it is failing, or nil
	Warnings        [warnings]atomic.Pointer[string]
	Requests, Bytes atomic.Uint64 // a listing counts once; bytes that were uploaded
	MemoryBytes     atomic.Int64  // about what its lists take
}

// Failure is why new writes are not saved, or why the newest state cannot be restored.
type Failure struct {
	Reason string
	Final  bool // there will be no other round
}

// Warning is a kind of trouble that leaves the newest state restorable.
type Warning int

// The warnings.
const (
	WarnEarlier Warning = iota // earlier states are lost
	WarnAudit                  // the store cannot be listed or read, or nothing can be deleted
	WarnNoPoint                // the log is damaged
	WarnVolume                 // a restore may not fit the log's volume
	warnings
)

// Failing reports that there is a Failure.
func (s *Stats) Failing() bool { return s.Failure.Load() != nil }

// Stopped reports that the archive belongs to another log, so that nothing more will be saved.
func (s *Stats) Stopped() bool {
	f := s.Failure.Load()
	return f != nil && f.Final
}

// noteMemory estimates it from counts.
func (w *Writer) noteMemory() {
	const (
		perChunk    = 44  // with the spare capacity of its list
		perFile     = 200 // with its name and id
		perStep     = 64
		perUploaded = 48  // a blob since the newest point
		perUnnamed  = 600 // a file with its blobs, until a step names it
		perReread   = 32
	)
	u := &w.uploads
	w.Stats.MemoryBytes.Store(int64(perChunk*w.newest.chunkCount + perFile*len(w.newest.Files) +
		perStep*len(w.newest.sums) + perUploaded*len(u.reusableBlobs) + perReread*len(w.rereads.unread) +
		perUnnamed*(len(u.nextPointFiles)+len(u.unused)) + cap(u.buffer)))
}

// report sets or clears the failure, and logs a change.
func (w *Writer) report(err error) {
	text := ""
	var failure *Failure
	if err != nil {
		err = permission.Explain(err, w.a.name)
		text = err.Error()
		failure = &Failure{Reason: text, Final: errors.Is(err, errForeign)}
	}
	w.Stats.Failure.Store(failure)
	switch {
	case text == w.lastFailure:
	case err == nil:
		w.o.Logger.Info("the backup works again", "to", w.a.name)
	case failure.Final:
		w.o.Logger.Error("the backup has stopped: restore from that destination, or give --backup-to an empty one",
			"to", w.a.name, "error", err)
	default:
		w.o.Logger.Error("cannot back up; trying again", "to", w.a.name, "error", err)
	}
	w.lastFailure = text
}

// warn sets or clears a warning, and logs a new one.
func (w *Writer) warn(kind Warning, err error) {
	if err == nil {
		w.Stats.Warnings[kind].Store(nil)
	} else if was := w.Stats.Warnings[kind].Swap(new(err.Error())); was == nil || *was != err.Error() {
		w.o.Logger.Warn("the backup needs attention", "to", w.a.name, "error", err)
	}
}

// countingStore is a store whose requests are counted.
type countingStore struct {
	objstore.Store
	stats *Stats
}

func (c countingStore) Put(ctx context.Context, name string, data []byte, once bool) error {
	c.stats.Requests.Add(1)
	c.stats.Bytes.Add(uint64(len(data)))
	return c.Store.Put(ctx, name, data, once)
}

func (c countingStore) Get(ctx context.Context, name string) ([]byte, error) {
	c.stats.Requests.Add(1)
	return c.Store.Get(ctx, name)
}

func (c countingStore) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	c.stats.Requests.Add(1)
	return c.Store.GetRange(ctx, name, off, n)
}

func (c countingStore) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	c.stats.Requests.Add(1)
	return c.Store.List(ctx, folder, after, visit)
}

func (c countingStore) Delete(ctx context.Context, name string) error {
	c.stats.Requests.Add(1)
	return c.Store.Delete(ctx, name)
}
