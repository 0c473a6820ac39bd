package aof

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// checkpoints writes and removes the log's checkpoint files, and knows how much of the log they cover.
type checkpoints struct {
	l      *Log
	newest atomic.Uint64 // its index: what it covers is never cut off the end

	mu    sync.Mutex      // one checkpoint at a time
	valid map[uint64]bool // whether a checkpoint can be read, as far as that is known
}

// CheckpointEncoder writes a payload. It appends to out, and goes back only to replace a few zeros that it has written.
// It calls pause between short stretches of computing. It is called again if the disk was full.
type CheckpointEncoder func(out io.WriterAt, pause func(bytes int64)) error

// WriteCheckpoint is EncodeCheckpoint for a payload that is in memory.
func (l *Log) WriteCheckpoint(index uint64, payload []byte) error {
	return l.EncodeCheckpoint(index, int64(len(payload)), func(out io.WriterAt, _ func(int64)) error {
		_, err := out.WriteAt(payload, 0)
		return err
	})
}

// EncodeCheckpoint durably stores a payload of about so many bytes as the state after index, and removes all but the
// newest checkpoints. index must be durable, and the state must have been captured before the call. It blocks, so never
// call it on a loop.
func (l *Log) EncodeCheckpoint(index uint64, bytes int64, encode CheckpointEncoder) error {
	if err := l.dirChecker.check(); err != nil {
		return fmt.Errorf("aof: checkpoint at index %d: %w", index, err)
	}
	if err := l.noteCommitted(); err != nil {
		return fmt.Errorf("aof: checkpoint at index %d: %w", index, err)
	}
	if index > l.Durable() {
		return fmt.Errorf("aof: checkpoint at index %d: only %d is durable", index, l.Durable())
	}
	defer l.o.Slow.Begin(slow.Checkpoint).End()
	return l.checkpoints.write(index, bytes, encode)
}

func (c *checkpoints) write(index uint64, bytes int64, encode CheckpointEncoder) error {
	l := c.l
	info := format.CheckpointInfo{Index: index, Log: l.id}
	if l.o.Refillable {
		if term, err := l.Term(index); err == nil && term <= math.MaxUint32 {
			info.Term = uint32(term)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	path := format.CheckpointPath(l.dir, index)
	defer l.allocator.kick() // the reserve follows the size of checkpoints
	write := func() error {
		job := l.budget.Job(slow.Checkpoint)
		return disk.FillAtomically(job, path, func(f File) error {
			payload := format.NewPayloadWriter(f)
			if err := encode(payload, job.Pause); err != nil {
				return err
			}
			// A state that began ahead of the log is still so, until those frames have arrived.
			info.Reach = max(l.Durable(), c.reach())
			return payload.Finish(info)
		})
	}
	if err := l.reserve.beforeSpares(bytes, write, l.reserve.remove); err != nil {
		return fmt.Errorf("aof: checkpoint: %w", err)
	}
	c.newest.Store(max(index, c.newest.Load()))
	c.valid[index] = true
	return c.dropOld()
}

// Term returns the term of the frame with this index. If that frame waits to be refilled, a checkpoint that was made at
// it may know. Otherwise the error is Entry's.
func (l *Log) Term(index uint64) (uint64, error) {
	h, _, err := l.Entry(index, nil)
	if err == nil || index > l.DamagedUpTo() {
		return h.Term, err
	}
	f, missing := l.fs.Open(format.CheckpointPath(l.dir, index), ReadOnly)
	if missing != nil {
		return 0, err
	}
	defer f.Close()
	if c, bad := format.ReadCheckpointHeader(f); bad == nil && c.Index == index && c.Term != 0 {
		return uint64(c.Term), nil
	}
	return 0, err
}

// dropOld removes all but the newest ones that can be read.
func (c *checkpoints) dropOld() error {
	l := c.l
	keep, err := c.newestValid()
	if err != nil || len(keep) < format.CheckpointsKept {
		return err
	}
	all, err := listCheckpoints(l.fs, l.dir)
	if err != nil || len(all) == len(keep) {
		return err
	}
	for _, index := range all {
		if slices.Contains(keep, index) {
			continue
		}
		if err := l.fs.Remove(format.CheckpointPath(l.dir, index)); err != nil {
			return fmt.Errorf("aof: %w", err)
		}
		delete(c.valid, index)
	}
	return l.fs.SyncDir(l.dir)
}

// newestValid returns the indexes of the newest checkpoints that are readable, in ascending order, up to the number
// that is kept. One that this process has neither written nor loaded is read once. Under c.mu.
func (c *checkpoints) newestValid() (newest []uint64, err error) {
	l := c.l
	all, err := listCheckpoints(l.fs, l.dir)
	if err != nil {
		return nil, err
	}
	for _, index := range slices.Backward(all) {
		sound, known := c.valid[index]
		if !known {
			path := format.CheckpointPath(l.dir, index)
			_, err := format.VerifyCheckpoint(l.budget.Job(slow.Checkpoint), path, index)
			if err != nil && !errors.Is(err, ErrDamaged) {
				return nil, fmt.Errorf("aof: %s: %w", path, err)
			}
			sound = err == nil
			c.valid[index] = sound
		}
		if sound {
			newest = append(newest, index)
		}
		if len(newest) == format.CheckpointsKept {
			break
		}
	}
	slices.Reverse(newest)
	return newest, nil
}

// covered is the index of the older checkpoint, or of the only one; 0 while fewer than least can be read. On a full
// disk, where no further frame may come, the frame at the older one's index is covered as well: replay begins after it.
func (c *checkpoints) covered(least int) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	newest, err := c.newestValid()
	if err != nil || len(newest) < least {
		return 0, err
	}
	if len(newest) > 1 && c.l.Full() {
		return newest[0] + 1, nil
	}
	return newest[0], nil
}

// listCheckpoints returns the indexes of dir's checkpoints in ascending order.
func listCheckpoints(fsys FS, dir string) ([]uint64, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	var all []uint64
	for _, name := range names {
		if index, ok := format.ParseCheckpointName(name); ok {
			all = append(all, index)
		}
	}
	slices.Sort(all)
	return all, nil
}

// LoadCheckpoint is DecodeCheckpoint into memory. There is no payload if there is no checkpoint.
func LoadCheckpoint(fsys FS, dir string, logger *slog.Logger) (index uint64, payload []byte, err error) {
	index, err = DecodeCheckpoint(fsys, dir, logger, func(from io.Reader, size int64) error {
		payload = make([]byte, size)
		_, err := io.ReadFull(from, payload)
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	return index, payload, nil
}

// DecodeCheckpoint passes the newest valid checkpoint in dir to decode and returns its index, or 0 if there is none.
// Damaged ones are logged and skipped; Open then decides whether the log still has everything that must be replayed.
// fsys and logger may be nil. It fails only on a read error, a newer format version or an error of decode.
func DecodeCheckpoint(
	fsys FS, dir string, logger *slog.Logger, decode func(payload io.Reader, size int64) error,
) (index uint64, err error) {
	o := Options{FS: fsys, Logger: logger}.withDefaults()
	all, err := listCheckpoints(o.FS, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	for _, index := range slices.Backward(all) {
		path := format.CheckpointPath(dir, index)
		switch begun, err := decodeCheckpoint(o.FS, path, index, decode); {
		case err == nil:
			return index, nil
		case begun || !errors.Is(err, ErrDamaged):
			return 0, fmt.Errorf("aof: %s: %w", path, err)
		default:
			o.Logger.Warn("checkpoint skipped", "file", path, "err", err)
		}
	}
	return 0, nil
}

// decodeCheckpoint reads the file twice, because once decode has begun it is too late to take another.
func decodeCheckpoint(fsys FS, path string, index uint64, decode func(io.Reader, int64) error) (begun bool, _ error) {
	f, err := fsys.Open(path, ReadOnly)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err := format.ScanCheckpoint(f, index, nil); err != nil {
		return false, err
	}
	_, err = format.ScanCheckpoint(f, index, decode)
	return true, err
}

// CheckpointAhead reports whether a checkpoint may reflect frames after the log's end. That happens with another node's
// checkpoint (Splice) and after Truncate, until the log has grown again. It reads the checkpoints' headers.
func (l *Log) CheckpointAhead() bool { return l.checkpoints.reach() > l.LastIndex() }

// reach is the last index that any of the checkpoints may reflect.
func (c *checkpoints) reach() (index uint64) {
	all, _ := c.pieces() // one that cannot be read has not been loaded
	for _, p := range all {
		index = max(index, p.Reach)
	}
	return index
}

// pieces lists the checkpoints that have a good header.
func (c *checkpoints) pieces() ([]Piece, error) {
	l := c.l
	all := []Piece{} // not nil: it is shown as a list
	indexes, err := listCheckpoints(l.fs, l.dir)
	if err != nil {
		return nil, err
	}
	for _, index := range indexes {
		p, err := checkpointPiece(l.fs, l.dir, index)
		switch {
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrVersion):
			continue // replaced meanwhile, or of no use
		case err != nil:
			return nil, err
		}
		if p.Reach == 0 { // written by a version that did not say
			p.Reach = max(p.Last, l.Durable())
		}
		all = append(all, p)
	}
	return all, nil
}

func checkpointPiece(fsys FS, dir string, index uint64) (p Piece, err error) {
	path := format.CheckpointPath(dir, index)
	f, err := fsys.Open(path, ReadOnly)
	if err != nil {
		return p, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return p, err
	}
	c, err := format.ReadCheckpointHeader(f)
	return Piece{Name: filepath.Base(path), ID: c.ID, Size: size, First: index, Last: index, Reach: c.Reach}, err
}

func (c *checkpoints) readPiece(fsys FS, index uint64, id string, p []byte, off int64) (int, error) {
	f, err := (&disk.TolerantFS{FS: fsys}).Open(format.CheckpointPath(c.l.dir, index), ReadOnly)
	if err != nil {
		return 0, fmt.Errorf("%w: checkpoint at index %d no longer exists", ErrNotFound, index)
	}
	defer f.Close()
	if is, err := FileID(f); err != nil || is != id {
		return 0, fmt.Errorf("%w: checkpoint at index %d was replaced", ErrNotFound, index)
	}
	n, err := f.ReadAt(p, off)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}
