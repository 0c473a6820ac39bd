package server

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/api/plain"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/record"
	"ayder/raftlog"
)

// Erasing removes from this node's files whatever was deleted before it began:
//
//  1. The leader purges the state, and this node applies that. The cleaner takes steps 2 to 4 for compacted topics.
//  2. If the newest frames hold something dead, their segment is sealed, and the leader pads the log beyond it.
//  3. Both checkpoints are made anew.
//  4. Every segment that holds something dead is removed or rewritten.
//
// Each step leaves a sound log and skips what is done already, so after a crash or an error it is just called again.

const (
	eraseWait    = 10 * time.Second      // for a leader, for its entries, and for followers that lag
	erasePoll    = 20 * time.Millisecond // meanwhile
	eraseRounds  = 4                     // while each makes room for the next, or the log is busy
	eraseKeptMax = 100                   // streams that an answer names
)

// erasures is what a store knows of them.
type erasures struct {
	running    sync.Mutex    // held by the one at work, and while the log closes
	done, kept atomic.Uint64 // for the metrics
}

// eraser is one call.
type eraser struct {
	st     *store
	broker *broker.Broker
	plain.Erased
}

// erase implements plain.Options.Erase.
func (s *Server) erase() (plain.Erased, error) {
	st := s.store
	st.erasures.running.Lock()
	defer st.erasures.running.Unlock()
	began, e := time.Now(), &eraser{st, s.broker, plain.Erased{Kept: []plain.Kept{}}}
	if err := e.run(); err != nil {
		st.o.Logger.Warn("erasing has not finished", "segments", e.Segments, "error", err)
		return plain.Erased{}, e.refusal(err)
	}
	st.erasures.kept.Store(uint64(len(e.Kept)))
	st.erasures.done.Add(1)
	st.o.Logger.Info("deleted data erased",
		"segments", e.Segments, "kept", len(e.Kept), "took", time.Since(began).Round(time.Millisecond))
	return e.Erased, nil
}

func (e *eraser) run() error {
	st := e.st
	if err := errors.Join(st.lifetime.Err(), st.log.Err()); err != nil {
		return err
	}
	if err := e.askLeader(raftlog.Purge); err != nil {
		return err
	}
	if err := st.cleaner.erase(e); err != nil {
		return err
	}
	last := st.applied()
	retained, err := e.broker.Retained()
	if err != nil {
		return err
	}
	r := &reclaimer{st: st, snapshots: e.broker.LiveSnapshots}
	if !r.listKeys() {
		return aof.ErrBusy
	}
	left, err := e.eraseLog(last, aof.Erasure{
		Live:     aliveNow{Floors: floorsOf(st.engine.NeededFrom), keys: r.keys},
		Obsolete: func(sec *record.Section) bool { return st.engine.Obsolete(sec, retained.Groups) },
	})
	if err != nil {
		return err
	}
	e.nameSegments(left)
	e.nameRetained(retained)
	return e.nameFiles()
}

// eraseLog takes steps 2 to 4 for the log up to an index, and again if that may help.
func (e *eraser) eraseLog(last uint64, what aof.Erasure) (left []aof.Unerased, err error) {
	for range eraseRounds {
		before := e.Segments
		left, err = e.round(last, what)
		full := slices.ContainsFunc(left, func(u aof.Unerased) bool { return aof.NoSpace(u.Err) })
		if !errors.Is(err, aof.ErrBusy) && (err != nil || !full || e.Segments == before) {
			break
		}
	}
	return left, err
}

func (e *eraser) round(last uint64, what aof.Erasure) ([]aof.Unerased, error) {
	st := e.st
	if !e.st.await(func() bool { return st.log.Durable() >= last }) { // a leader's own disk may be the last
		return nil, aof.ErrBusy
	}
	upTo, active, err := st.log.SealForErasure(what, last)
	for err == nil && upTo > 0 && st.applied() < upTo+2 {
		err = e.askLeader(raftlog.Pad)
	}
	if err == nil {
		err = e.checkpoint()
	}
	if err != nil {
		return nil, err
	}
	if cl := st.cluster; cl != nil { // one that is still behind after that has to fetch files
		e.st.await(func() bool { return cl.Needed() > upTo })
	}
	erased, left, err := st.log.Erase(what, upTo)
	e.Segments += erased
	return append(left, active...), err
}

// checkpoint brings both up to date, which also makes the list of live records safe to use in a cluster.
func (e *eraser) checkpoint() error {
	st := e.st
	index := st.applied()
	switch synced := e.st.await(func() bool { return st.Synced() >= index }); {
	case synced && st.checkpointBoth():
		return nil
	case synced && st.log.Full():
		return problem.DiskFull.With("the disk has no room for the checkpoints that erasing needs")
	}
	return errors.New("the checkpoints could not be written")
}

// choresOf is raftlog.Options.RunLeaderTask.
func choresOf(b *broker.Broker) func(raftlog.LeaderTask) (uint64, error) {
	return func(chore raftlog.LeaderTask) (uint64, error) {
		if chore == raftlog.Purge {
			return b.Purge()
		}
		return b.WriteNoop()
	}
}

// askLeader returns when a chore is done and applied here. It waits out an election.
func (e *eraser) askLeader(chore raftlog.LeaderTask) (err error) {
	cl := e.st.cluster
	if cl == nil {
		_, err = choresOf(e.broker)(chore)
		return err
	}
	var index uint64
	e.st.await(func() bool {
		index, err = cl.AskLeader(e.st.lifetime, chore)
		return err == nil || isLasting(err)
	})
	if err != nil {
		return fmt.Errorf("it needs the leader: %w", err)
	}
	if !e.st.await(func() bool { return cl.Status().AppliedIndex >= index }) {
		return errors.New("this node has not caught up with the leader")
	}
	return nil
}

// isLasting reports whether an error is a refusal that waiting for a moment would not change.
func isLasting(err error) bool {
	return errors.Is(err, problem.DiskFull) || errors.Is(err, problem.StorageFailed) ||
		errors.Is(err, problem.NotUpgraded)
}

// await reports whether ok became true in time.
func (st *store) await(ok func() bool) bool {
	ctx, cancel := context.WithTimeout(st.lifetime, eraseWait)
	defer cancel()
	for !ok() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(erasePoll):
		}
	}
	return true
}

func (e *eraser) keep(kind, name, reason string) {
	e.Kept = append(e.Kept, plain.Kept{Kind: kind, Name: name, Reason: reason})
}

func (e *eraser) nameSegments(left []aof.Unerased) {
	for _, u := range left {
		e.keep("segment", u.Name, unerasedReason(u.Err))
	}
}

// unerasedReason explains the error of an aof.Unerased.
func unerasedReason(err error) string {
	if aof.NoSpace(err) {
		return "the disk has no room to rewrite it: add space or delete more"
	}
	return "it is damaged: wait until it is refilled, or run ayder repair"
}

func (e *eraser) nameRetained(r broker.Retained) {
	for _, name := range r.Pipelines {
		e.keep("pipeline", name, "its windows or its join may hold parts of deleted messages: delete the pipeline")
	}
	named := 0
	for path := range r.Streams {
		named++
		if named > eraseKeptMax {
			e.keep("stream", "", "there are more deleted streams that have forks")
			break
		}
		e.keep("stream", path, "it is deleted, but its forks still read it: delete those")
	}
}

// nameFiles names copies of the log's files. Nothing can tell what is dead in them, and they may be the last copy of
// something that is not.
func (e *eraser) nameFiles() error {
	fsys, dir := e.st.o.FS, e.st.o.Config.DataDir
	names, err := fsys.List(dir)
	for _, name := range names {
		if !aof.Owns(name) && (strings.Contains(name, ".aof") || strings.Contains(name, ".ckp")) {
			e.keep("file", name, "it looks like a copy of one of the log's files: remove it")
		}
	}
	for _, sub := range []struct{ name, reason string }{
		{aof.QuarantineDir, "it was set aside after damage: remove it once nothing in it is needed"},
		{raftlog.InstallDir, "it is part of a transfer from the leader: try again when this node has caught up"},
	} {
		files, _, listErr := aof.DirUsage(fsys, filepath.Join(dir, sub.name))
		err = errors.Join(err, listErr)
		if files > 0 {
			e.keep("file", sub.name+"/", sub.reason)
		}
	}
	return err
}

// refusal is what the client is told of an error. It is never problem.NoLeader, which would have the request forwarded.
func (e *eraser) refusal(err error) error {
	switch {
	case isLasting(err):
		return problem.From(err)
	case e.st.lifetime.Err() != nil:
		return problem.EraseUnfinished.With("the server is stopping; erase again after its start")
	case e.st.log.Err() != nil:
		return problem.StorageFailed
	}
	return problem.EraseUnfinished.With("erasing has not finished: %v; try again", err)
}
