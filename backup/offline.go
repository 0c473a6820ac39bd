package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/raftlog"
)

// Offline is a stopped server's log, as a Source. It is opened the same way as at startup, so a tail left by a crash is
// truncated. For a cluster node, only what is known to be committed is included. For a log that is too damaged to open,
// everything readable is included.
type Offline struct {
	log       *aof.Log
	committed func() uint64
	state     *engine.Engine
	missing   string // see Missing
	fs        aof.FS
	dir       string
	lock      io.Closer // the log, if it is open

	salvage *repair.Salvage // instead of log
	found   Findings
}

// MustHoldLog keeps a mistyped path, or a disk that is not mounted, from being mistaken for a healthy log.
func MustHoldLog(fsys aof.FS, dir string) error {
	names, err := fsys.List(dir)
	if err == nil && !RestoreUnfinished(fsys, dir) && !slices.ContainsFunc(names, func(name string) bool {
		return aof.Owns(name) || name == "log.reserve" || name == "quarantine"
	}) {
		return fmt.Errorf("%s holds no log", dir)
	}
	return err
}

// OpenOffline opens the log in dir; the error wraps aof.ErrLocked if a server has it.
func OpenOffline(fsys aof.FS, dir string) (*Offline, error) {
	if err := MustHoldLog(fsys, dir); err != nil {
		return nil, err
	}
	if RestoreUnfinished(fsys, dir) {
		return nil, fmt.Errorf("%s: a restore into it did not finish", dir)
	}
	o := &Offline{fs: fsys, dir: dir}
	err := o.open()
	if isDamage(err) {
		err = o.openDamaged(err)
	}
	return o, err
}

func (o *Offline) open() error {
	member, err := raftlog.HasState(o.fs, o.dir)
	if err != nil {
		return err
	}
	index, payload, err := aof.LoadCheckpoint(o.fs, o.dir, nil)
	if err != nil {
		return err
	}
	e, err := restoreEngine(engine.Config{IdemKeysMax: 1}, payload)
	if err != nil {
		return err
	}
	apply, known := e.ApplyReplay, raftlog.NewRecovery(index, e.ApplyReplay)
	if member {
		apply, o.committed = known.Frame, known.Applied
	}
	options := aof.Options{FS: o.fs, Dir: o.dir, ReplayAfter: index, KnownCommitted: e.Reach()}
	o.log, err = aof.OpenOffline(options, apply)
	if err != nil {
		return err
	}
	if err := known.CommittedUpTo(o.log, o.log.ReliesOn()); err != nil {
		return errors.Join(err, o.log.Close())
	}
	o.lock, o.state = o.log, e
	o.missing = cmp.Or(aheadOfLog(e, o.log.LastIndex()), Missing(e, o.log))
	return nil
}

func (o *Offline) openDamaged(damage error) (err error) {
	if o.lock, err = o.fs.Lock(o.dir); err != nil {
		return err
	}
	s, t, err := salvage(repair.SalvageOptions{FS: o.fs, Dir: o.dir, WholeFrames: true})
	if err != nil {
		return errors.Join(err, o.Close())
	}
	o.salvage, o.found = s, Findings{[]string{damage.Error()}, t.lost}
	return nil
}

// Close closes the log.
func (o *Offline) Close() error { return errors.Join(o.lock.Close(), restoreOwner(o.fs, o.dir)) }

// Contents implements Source.
func (o *Offline) Contents(context.Context) (*aof.Contents, error) {
	if o.salvage != nil {
		return o.salvage.Contents()
	}
	c, err := o.log.Contents(o.committed)
	if err == nil {
		c.Incomplete = c.Incomplete || o.missing != ""
	}
	if err == nil && o.state != nil {
		c.Evicted = o.state.EvictedMessages()
	}
	return c, err
}

// Read implements Source.
func (o *Offline) Read(_ context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	if o.salvage != nil {
		return o.salvage.ReadPiece(p.ID, b, off)
	}
	n, err := o.log.ReadPiece(p.Name, p.ID, b, off, math.MaxUint64)
	if errors.Is(err, aof.ErrNotFound) {
		err = fmt.Errorf("%w: %w", ErrGone, err)
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
