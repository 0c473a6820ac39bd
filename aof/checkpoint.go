package aof

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// WriteCheckpoint makes payload the state after index, durably, and removes all but the newest checkpoints. How large
// it may be is its owner's to say: it is in memory already. It blocks: never on a loop. index must be durable.
func (l *Log) WriteCheckpoint(index uint64, payload []byte) error {
	if index > l.Durable() {
		return fmt.Errorf("aof: checkpoint at index %d: only %d is durable", index, l.Durable())
	}
	l.checkpointing.Lock()
	defer l.checkpointing.Unlock()
	path := format.CheckpointPath(l.dir, index)
	header := format.EncodeCheckpointHeader(index, l.Durable(), payload, l.id)
	defer l.allocator.kick() // the reserve follows the size of checkpoints
	write := func() error { return disk.WriteAtomically(l.fs, l.dir, path, header, payload) }
	if err := l.WithReserve(write); err != nil {
		return fmt.Errorf("aof: checkpoint: %w", err)
	}
	l.checkpoint.Store(max(index, l.checkpoint.Load()))
	l.checkpointValid[index] = true
	return l.dropCheckpoints()
}

// dropCheckpoints removes all but the newest ones that can be read.
func (l *Log) dropCheckpoints() error {
	keep, err := l.validCheckpoints()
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
		delete(l.checkpointValid, index)
	}
	return l.fs.SyncDir(l.dir)
}

// validCheckpoints returns the indexes of the newest checkpoints that can be read, growing, at most as many as are
// kept. One that this process has neither written nor loaded is read once. Under checkpointing.
func (l *Log) validCheckpoints() (newest []uint64, err error) {
	all, err := listCheckpoints(l.fs, l.dir)
	if err != nil {
		return nil, err
	}
	for _, index := range slices.Backward(all) {
		sound, known := l.checkpointValid[index]
		if !known {
			path := format.CheckpointPath(l.dir, index)
			_, err := format.VerifyCheckpoint(l.fs, path, index)
			if err != nil && !errors.Is(err, ErrDamaged) {
				return nil, fmt.Errorf("aof: %s: %w", path, err)
			}
			sound = err == nil
			l.checkpointValid[index] = sound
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

// listCheckpoints returns the indexes of dir's checkpoints, growing.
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

// LoadCheckpoint returns the newest valid checkpoint in dir, or index 0 and no payload if there is none; what
// is damaged is logged and passed over. Open then decides whether the log still has all that must be replayed.
// fsys and logger may be nil. Only an error to read, or a newer version, is returned.
func LoadCheckpoint(fsys FS, dir string, logger *slog.Logger) (index uint64, payload []byte, err error) {
	o := Options{FS: fsys, Logger: logger}.withDefaults()
	all, err := listCheckpoints(o.FS, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, err
	}
	for _, index := range slices.Backward(all) {
		path := format.CheckpointPath(dir, index)
		payload, err := format.ReadCheckpoint(o.FS, path, index)
		if err == nil {
			return index, payload, nil
		}
		if !errors.Is(err, ErrDamaged) {
			return 0, nil, fmt.Errorf("aof: %s: %w", path, err)
		}
		o.Logger.Warn("checkpoint passed over", "file", path, "err", err)
	}
	return 0, nil, nil
}
