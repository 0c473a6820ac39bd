package maintenance

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/aof"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/backoff"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/tier"
)

// Erasing removes from this node's files whatever was deleted before it began:
//
//  1. The leader purges the state and the files of tiered topics, and this node applies that. The cleaner takes steps 2
//     to 4 for compacted topics.
//  2. If the newest frames hold something dead, their segment is sealed, and the leader pads the log beyond it.
//  3. Both checkpoints are made anew.
//  4. Every segment that holds something dead is removed or rewritten.
//
// Each step leaves a sound log and skips what is done already, so after a crash or an error it is just called again.

const (
	awaitTimeout      = 10 * time.Second      // for a leader, for its entries, and for followers that lag
	awaitPollInterval = 20 * time.Millisecond // meanwhile
	eraseRoundsMax    = 4                     // while each frees disk space for the next, or the log is busy
	eraseKeptMax      = 100                   // streams that an answer names
)

// Erased is the outcome of Erase.
type Erased struct {
	Segments int // that were removed or rewritten
	Kept     []Kept
}

// Kept is something that may still hold deleted data.
type Kept struct {
	Kind   string // segment, file, topic, stream, pipeline or store
	Name   string
	Reason string // and what to do about it
}

// eraser is one call of Erase, or one rewrite that the cleaner forces.
type eraser struct {
	m *Maintainer
	Erased
}

// Erase removes what was deleted from this node's files, and from the tier store, where it spares the archives of all
// but these topics and patterns. It blocks, and calls take turns. Its errors are for a client.
func (m *Maintainer) Erase(archives ...string) (Erased, error) {
	m.erasing.Lock()
	defer m.erasing.Unlock()
	began, e := time.Now(), &eraser{m: m}
	if err := e.run(archives); err != nil {
		m.Logger.Warn("erasing has not finished", "segments", e.Segments, "error", err)
		return Erased{}, e.clientError(err)
	}
	m.unerased.Store(uint64(len(e.Kept)))
	m.erasures.Add(1)
	m.Logger.Info("deleted data erased",
		"segments", e.Segments, "kept", len(e.Kept), "took", time.Since(began).Round(time.Millisecond))
	return e.Erased, nil
}

func (e *eraser) run(archives []string) error {
	m := e.m
	if err := errors.Join(m.lifetime.Err(), m.Log.Err()); err != nil {
		return err
	}
	folders := tier.FoldersOf(m.Engine)
	if err := m.Tiers.CheckLeaderSpares(m.lifetime, m.broker, folders); err != nil {
		return err
	}
	if err := e.askLeader(raftlog.Purge); err != nil {
		return err
	}
	if err := e.eraseTiers(folders, archives); err != nil {
		return err
	}
	if err := m.cleaner.erase(e); err != nil {
		return err
	}
	last := m.Node.Applied()
	retained, err := m.broker.Retained()
	if err != nil {
		return err
	}
	r := &reclaimer{m: m}
	if !r.listKeys() {
		return aof.ErrBusy
	}
	left, err := e.eraseLog(last, aof.Erasure{
		Live:     liveness{Floors: floorsOf(m.Engine.LocalFrom), keys: r.keys},
		Obsolete: func(sec *record.Section) bool { return m.Engine.Obsolete(sec, retained.Groups) },
	})
	if err != nil {
		return err
	}
	e.reportSegments(left)
	e.reportRetained(retained)
	return e.reportFiles()
}

// eraseTiers waits for the leader to erase in the files of tiered topics. That comes before the log, which has the name
// of a deleted topic while it has files. If there is work left it asks again, because more may be deleted by now.
func (e *eraser) eraseTiers(folders tier.Folders, archives []string) error {
	begin := func(archives string) error { return e.askLeader(raftlog.Purge.With(archives)) }
	left, err := e.m.Tiers.Erase(e.m.lifetime, e.m.broker, folders, tier.Erasure{Archives: archives, Begin: begin})
	for i, u := range left {
		if i == eraseKeptMax {
			e.reportKept("topic", "", "the files of more tiered topics may hold deleted messages")
			break
		}
		if u.Topic == "" {
			e.reportKept("store", "", u.Reason)
		} else {
			e.reportKept("topic", u.Topic, u.Reason)
		}
	}
	return err
}

// eraseLog takes steps 2 to 4 for the log up to an index, and again if that may help.
func (e *eraser) eraseLog(last uint64, what aof.Erasure) (left []aof.Unerased, err error) {
	for range eraseRoundsMax {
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
	m := e.m
	if !m.await(func() bool { return m.Log.Durable() >= last }) { // a leader's own disk may be the last
		return nil, aof.ErrBusy
	}
	upTo, active, err := m.Log.SealForErasure(what, last)
	for err == nil && upTo > 0 && m.Node.Applied() < upTo+2 {
		err = e.askLeader(raftlog.Pad)
	}
	if err == nil {
		err = e.checkpoint()
	}
	if err != nil {
		return nil, err
	}
	if cl := m.Cluster; cl != nil { // one that is still behind after that has to fetch files
		e.m.await(func() bool { return cl.Needed() > upTo })
	}
	erased, left, err := m.Log.Erase(what, upTo)
	e.Segments += erased
	return append(left, active...), err
}

// checkpoint brings both up to date, which also makes the list of live records safe to use in a cluster.
func (e *eraser) checkpoint() error {
	m := e.m
	index := m.Node.Applied()
	switch synced := m.await(func() bool { return m.Node.Synced() >= index }); {
	case synced && m.Node.CheckpointBoth():
		return nil
	case synced && m.Log.Full():
		return problem.DiskFull.With("there is not enough disk space for the checkpoints that erasing needs")
	}
	return errors.New("the checkpoints could not be written")
}

// LeaderTasks returns raftlog.Options.RunLeaderTask: what the leader does for a node that erases.
func (m *Maintainer) LeaderTasks(b Broker) func(raftlog.LeaderTask) (uint64, error) {
	return func(task raftlog.LeaderTask) (uint64, error) {
		if task, archives := task.Cut(); task == raftlog.Purge {
			defer m.Tiers.BeginErasing(m.Engine, archives)
			return b.Purge()
		}
		return b.WriteNoop()
	}
}

// askLeader returns when a task is done and applied here. It waits out an election.
func (e *eraser) askLeader(task raftlog.LeaderTask) (err error) {
	cl := e.m.Cluster
	if cl == nil {
		_, err = e.m.LeaderTasks(e.m.broker)(task)
		return err
	}
	var index uint64
	e.m.await(func() bool {
		index, err = cl.AskLeader(e.m.lifetime, task)
		return err == nil || isPermanent(err)
	})
	if err != nil {
		return fmt.Errorf("it needs the leader: %w", err)
	}
	if !e.m.await(func() bool { return cl.Status().AppliedIndex >= index }) {
		return errors.New("this node has not caught up with the leader")
	}
	return nil
}

// isPermanent reports whether an error is a refusal that waiting for a moment would not change.
func isPermanent(err error) bool {
	return errors.Is(err, problem.DiskFull) || errors.Is(err, problem.StorageFailed) ||
		errors.Is(err, problem.NotUpgraded)
}

// await reports whether ok became true in time.
func (m *Maintainer) await(ok func() bool) bool {
	ctx, cancel := context.WithTimeout(m.lifetime, awaitTimeout)
	defer cancel()
	for !ok() {
		if !backoff.Sleep(ctx, awaitPollInterval) {
			return false
		}
	}
	return true
}

func (e *eraser) reportKept(kind, name, reason string) {
	e.Kept = append(e.Kept, Kept{Kind: kind, Name: name, Reason: reason})
}

func (e *eraser) reportSegments(left []aof.Unerased) {
	for _, u := range left {
		e.reportKept("segment", u.Name, unerasedReason(u.Err))
	}
}

// unerasedReason explains the error of an aof.Unerased.
func unerasedReason(err error) string {
	if aof.NoSpace(err) {
		return "there is not enough disk space to rewrite it: add space or delete more"
	}
	return "it is damaged: wait until it is refilled, or run ayder repair; " +
		"or it is too large to rewrite, if the server's log says so"
}

func (e *eraser) reportRetained(r broker.Retained) {
	for _, name := range r.Pipelines {
		e.reportKept("pipeline", name,
			"its windows, its join or its last steps may hold parts of deleted messages: delete the pipeline")
	}
	named := 0
	for path := range r.Streams {
		named++
		if named > eraseKeptMax {
			e.reportKept("stream", "", "there are more deleted streams that have forks")
			break
		}
		e.reportKept("stream", path, "it is deleted, but its forks still read it: delete those")
	}
}

// reportFiles lists copies of the log's files. Nothing can tell what is dead in them, and they may be the last copy of
// something that is not.
func (e *eraser) reportFiles() error {
	fsys, dir := e.m.FS, e.m.Dir
	names, err := fsys.List(dir)
	for _, name := range names {
		if !aof.Owns(name) && (strings.Contains(name, ".aof") || strings.Contains(name, ".ckp")) {
			e.reportKept("file", name, "it looks like a copy of one of the log's files: remove it")
		}
	}
	for _, sub := range []struct{ name, reason string }{
		{aof.QuarantineDir, "it was set aside after damage: remove it once nothing in it is needed"},
		{raftlog.InstallDir, "it is part of a transfer from the leader: try again when this node has caught up"},
	} {
		files, _, listErr := aof.DirUsage(fsys, filepath.Join(dir, sub.name))
		err = errors.Join(err, listErr)
		if files > 0 {
			e.reportKept("file", sub.name+"/", sub.reason)
		}
	}
	return err
}

// clientError is what the client is told of an error. It is never problem.NoLeader, which would have the request
// forwarded.
func (e *eraser) clientError(err error) error {
	switch {
	case isPermanent(err):
		return problem.From(err)
	case e.m.lifetime.Err() != nil:
		return problem.EraseUnfinished.With("the server is stopping; erase again after its start")
	case e.m.Log.Err() != nil:
		return problem.StorageFailed
	}
	return problem.EraseUnfinished.With("erasing has not finished: %v; try again", err)
}
