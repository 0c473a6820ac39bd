package aof

import (
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// Open recovers or creates the log in o.Dir, and calls apply for every frame after o.ReplayAfter, in order. The frame
// is valid only during the call, and an error from apply aborts Open. recover.go follows the numbered recovery steps in
// docs/FORMAT.md. An error that wraps ErrDamaged means that acknowledged data is unreadable; in that case nothing was
// changed.
func Open(o Options, apply func(record.Frame) error) (*Log, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	lock, err := o.FS.Lock(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	l := &Log{
		o: o, fs: o.FS, dir: o.Dir, lock: lock, index: newIndex(), readers: make(map[*Reader]struct{}),
		writers: make([]*Writer, o.WritersMax),
	}
	l.allocator = allocator{worker: newWorker(), l: l}
	l.indexer = indexer{worker: newWorker(), l: l}
	l.checkpoints = checkpoints{l: l, valid: map[uint64]bool{o.ReplayAfter: true}} // the caller has loaded it
	l.frames.l, l.reserve.l, l.reclaimer.l = l, l, l
	if err := l.recover(apply); err != nil {
		return nil, errors.Join(fmt.Errorf("aof: open %s: %w", o.Dir, err), l.Close())
	}
	if !o.manual {
		l.allocator.start(l.allocator.step)
		l.indexer.start(l.indexer.step)
	}
	return l, nil
}

// recover is recovery as FORMAT.md numbers it.
func (l *Log) recover(apply func(record.Frame) error) error {
	started := time.Now()
	v, err := format.ReadInventory(l.fs, l.dir, func(err error) error { return err }) // 2
	if err != nil {
		return err
	}
	l.takeIdentity(v)
	r := &recovery{l: l, files: v, apply: apply}
	if err := r.walk(); err != nil { // 3, 4
		return err
	}
	if err := r.searchWitness(); err != nil { // 5
		return err
	}
	if err := r.cut(); err != nil { // 6, 7
		return err
	}
	if err := r.index(); err != nil { // 8
		return err
	}
	if err := r.resume(); err != nil { // 9
		return err
	}
	l.o.Logger.Info("log open", "dir", l.dir, "segments", len(l.segs), "scanned", r.scanned,
		"first", l.FirstIndex(), "last", l.last, "replayed", r.replayed, "took", time.Since(started))
	return nil
}

// takeIdentity takes over identity and counters.
func (l *Log) takeIdentity(v *format.Inventory) {
	l.id, l.allocator.sequence = v.Id, v.Sequence
	if l.id == (format.LogID{}) {
		rand.Read(l.id[:])
	}
}

// OpenQuiet is Open for a read-only tool: it starts no goroutines to prepare for writing. It ignores o's segment size
// and uses that of the newest segment in the directory.
func OpenQuiet(o Options, apply func(record.Frame) error) (*Log, error) {
	o = o.withDefaults()
	names, err := o.FS.List(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	newest := uint64(0)
	for _, name := range names {
		first, ok := format.ParseSegmentName(name)
		if !ok || first < newest {
			continue
		}
		f, err := o.FS.Open(filepath.Join(o.Dir, name), ReadOnly)
		if err != nil {
			return nil, fmt.Errorf("aof: %w", err)
		}
		h, err := format.ReadSegmentHeader(f, name)
		if closed := f.Close(); err == nil && closed == nil && !h.Rewritten() {
			newest, o.SegmentBytes = first, h.Size
		}
	}
	o.FrameBytesMax = min(o.FrameBytesMax, int(o.SegmentBytes-BlockBytes))
	o.manual = true
	return Open(o, apply)
}
