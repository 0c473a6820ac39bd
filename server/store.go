package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/api"
	"ayder/api/plain"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/congestion"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/netpoll"
	"ayder/raftlog"
	"ayder/server/config"
	"ayder/server/internal/maintenance"
	"ayder/tier"
	"ayder/tier/remote"
)

// store is the engine and its log, with the checkpoints that connect them. They are opened together, because the log's
// tail completes the state that the newest checkpoint holds.
type store struct {
	o           *Options
	slow        *slow.Log
	engine      *engine.Engine
	log         *aof.Log
	cluster     *cluster // nil on a single node
	checkpoints checkpoints
	memory      memoryLimit
	maintenance *maintenance.Maintainer
	tiers       *tier.Service
	remote      *remote.Reader
	clockAlarm  clock.Alarm // of watchClock
	incomplete  bool        // messages were missing at the start, and no placeholder stands for them
	installed   uint64      // the index up to which this start has installed the leader's files, or 0

	archive  *archive.Writer // nil without a continuous backup
	stopping atomic.Bool     // the node ends by Stop, not by a fault

	lifetime context.Context // ends when no loop will answer any more
	end      context.CancelFunc
	tasks    sync.WaitGroup
	pools    []*aof.PoolSubmitter // by loop; each loop sets its own, and close reads them after the loops have ended
}

// openStore opens the store. A cluster node that cannot replay its log quarantines what it must, at worst everything,
// and fetches it again from the other nodes.
func openStore(o *Options, slowLog *slow.Log) (*store, error) {
	c := &o.Config
	st, err := openOnce(o, slowLog)
	for _, all := range []bool{false, true} {
		if c.HA == nil || !errors.Is(err, aof.ErrDamaged) {
			break
		}
		if err := raftlog.Quarantine(o.FS, c.DataDir, c.HA.NodeID, err, all, o.Logger); err != nil {
			return nil, err
		}
		st, err = openOnce(o, slowLog)
	}
	return st, err
}

func openOnce(o *Options, slowLog *slow.Log) (*store, error) {
	began := time.Now()
	c := &o.Config
	logger := o.Logger
	st := &store{o: o, slow: slowLog, clockAlarm: clock.NewAlarm(), pools: make([]*aof.PoolSubmitter, c.Shards)}
	st.lifetime, st.end = context.WithCancel(context.Background())
	st.memory = memoryLimit{limit: c.StoredBytes(), forced: o.MemoryFull, logger: logger}
	st.tiers = st.newTiers()
	st.engine = engine.New(engine.Config{
		Shards: c.Shards, IdemWindowMs: uint64(c.IdempotencyWindow.Milliseconds()), IdemKeysMax: c.IdempotencyKeys,
		RocketBytesMax: c.RocketBytes, Memory: &blockPool{memory: c.Budget()}, MemoryFull: st.memoryFull,
		JobBytesMax: c.JobBytes(), IdemBytesMax: c.IdempotencyBytes,
		SessionBytesMax: int64(cmp.Or(o.SessionBytes, c.Budget().Share(engine.SessionBytesDefault))),
	})
	st.remote = st.newTierReader()
	var err error
	if st.installed, err = prepareDir(o); err != nil {
		return nil, err
	}
	index, err := aof.DecodeCheckpoint(o.FS, c.DataDir, logger, func(payload io.Reader, size int64) error {
		st.checkpoints.bytes.Store(size)
		return st.engine.RestoreFrom(payload, size)
	})
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	st.checkpoints.newest.Store(index)
	logOptions := aof.Options{
		FS: o.FS, Dir: c.DataDir, SegmentBytes: c.SegmentBytes, TailBytes: c.TailBytes, Logger: logger,
		WritersMax: c.Shards, InFlightMax: c.CommitsInFlightMax(), FrameBytesMax: frameBytesMax(c),
		OnSealed:        st.sealed,
		CheckpointBytes: st.checkpoints.bytes.Load, ReplayAfter: index, Refillable: c.HA != nil,
		LowMemory: c.Budget().Small(), KeepFrom: st.engine.HolesFrom, ColdBefore: st.coldBefore,
		Slow: slowLog, OnCommit: st.wrote, KnownCommitted: max(st.engine.Reach(), st.installed),
		ExpandedBytes:     min(c.Budget().Share(2*aof.ExpandedBytesDefault), aof.ExpandedBytesDefault),
		CompressedBatches: st.engine.CompressedInUse,
		SummaryBytes:      c.StoredBytes() / 4,
	}
	replay := st.engine.ApplyReplay
	if c.HA != nil {
		recovery := raftlog.NewRecovery(index, replay)
		st.cluster = &cluster{o: o, recovery: recovery, window: raftlog.NewWindow(c.CommitsInFlightMax())}
		if c.Budget().Small() {
			st.cluster.window.SaveMemory()
		}
		replay = recovery.Frame
		logOptions.Committed = recovery.Committed
		logOptions.OnDamage = recovery.Damaged
	}
	st.log, err = aof.Open(logOptions, func(f record.Frame) error {
		st.checkpoints.grownBytes.Add(int64(f.Size))
		return replay(f)
	})
	if err != nil {
		return nil, err
	}
	if err := st.finishOpening(); err != nil {
		return nil, errors.Join(err, st.log.Close())
	}
	st.maintenance = maintenance.New(st.lifetime, st.maintenanceOptions())
	logger.Info("log opened",
		"checkpoint", index, "last_index", st.log.LastIndex(), "took", time.Since(began).Round(time.Millisecond))
	return st, nil
}

// finishOpening brings the state as far as the log's files rely on, and then compares the two.
func (st *store) finishOpening() error {
	if err := st.checkReach(); err != nil {
		return err
	}
	if cl := st.cluster; cl != nil {
		err := cl.recovery.CommittedUpTo(st.log, st.log.ReliesOn())
		if err := errors.Join(err, cl.recovery.Check(st.log)); err != nil {
			return err
		}
		if st.log.CheckpointAhead() {
			st.installed = 0 // the state is not that of this index, and has messages that the leader has yet to send
		}
	}
	return st.checkMissing()
}

// coldBefore implements aof.Options.ColdBefore.
func (st *store) coldBefore() uint64 {
	after := st.o.Config.CompressAfter
	if after == 0 {
		return 0
	}
	return uint64(max(st.o.Clock.Now().Add(-after).UnixMilli(), 0))
}

// checkReach refuses files that rely on frames after the log's end, unless other nodes have those. New writes would
// take their indexes, and the next start would skip them.
func (st *store) checkReach() error {
	c := &st.o.Config
	relied := st.log.ReliesOn()
	last := st.log.LastIndex()
	if relied <= last {
		return nil
	}
	if c.HA != nil {
		switch others, err := raftlog.OthersVote(st.o.FS, c.DataDir, c.HA.NodeID); {
		case others && relied > st.engine.Reach(): // no checkpoint explains it, so these frames were on this disk
			return raftlog.RecordLoss(st.o.FS, c.DataDir, c.HA.NodeID, relied, st.o.Logger)
		case others || err != nil:
			return err
		}
	}
	return &aof.Damage{File: c.DataDir, Index: last + 1, Lost: relied, Reason: "the checkpoint is ahead of the log"}
}

func (st *store) maintenanceOptions() maintenance.Options {
	c := &st.o.Config
	o := maintenance.Options{
		Log: st.log, Engine: st.engine, Node: st, Tiers: st.tiers,
		FS: st.o.FS, Dir: c.DataDir, ReplaceFile: st.replaceFile,
		SegmentBytes: c.SegmentBytes, Memory: c.Budget(), CompressAfter: c.CompressAfter,
		Clock: st.o.Clock, Logger: st.o.Logger,
	}
	if st.cluster != nil {
		o.Cluster = st.cluster
	}
	return o
}

// prepareDir checks what the directory was last used for. A cluster node may have started to install the leader's
// files: installed is the index at which they end.
func prepareDir(o *Options) (installed uint64, err error) {
	c := &o.Config
	if !o.finishingRestore && backup.RestoreUnfinished(o.FS, c.DataDir) {
		return 0, fmt.Errorf("%s: a restore into it did not finish: restore again", c.DataDir)
	}
	if c.HA != nil {
		if installed, err = raftlog.FinishInstall(o.FS, c.DataDir); installed > 0 {
			o.Logger.Info("the leader's files are installed", "dir", c.DataDir, "index", installed)
		}
		return installed, err
	}
	member, err := raftlog.HasState(o.FS, c.DataDir)
	if err == nil && member {
		err = fmt.Errorf(
			"%s belongs to a cluster node: its newest entries may not be committed; start it with AYDER_HA_ENABLED=1",
			c.DataDir)
	}
	return 0, err
}

// frameBytesMax is the largest frame that the HTTP front end can produce: one request's body as separate records, added
// to a batch that was just under its normal limit.
func frameBytesMax(c *config.Config) int { return api.FrameBytesMax(c.BodyBytesMax, c.HeadBytesMax) }

// checkFrame rejects inconsistent sizes: the largest request must fit in a segment and in a frame.
func checkFrame(c *config.Config) error {
	over := int64(frameBytesMax(c)) - min(c.SegmentBytes-aof.BlockBytes, record.FrameBytesMax)
	if over <= 0 {
		return nil
	}
	return fmt.Errorf(
		"body-bytes (%d) is too large for segment-bytes (%d) and head-bytes (%d): the maximum is %d",
		c.BodyBytesMax, c.SegmentBytes, c.HeadBytesMax, c.BodyBytesMax-(over+1)/2)
}

// openLog gives a loop its writer. That uses the loop's ring if there is one and the files are the kernel's, and
// otherwise threads.
func (st *store) openLog(l *netpoll.Loop, wake func()) (broker.Log, error) {
	if st.cluster != nil {
		return st.cluster.NewProposer(wake), nil
	}
	if st.o.FS == aof.OS() {
		if ring := ringSubmitter(l); ring != nil {
			return st.log.NewWriter(ring, wake), nil
		}
	}
	pool := aof.NewPoolSubmitter(l.Post)
	st.pools[l.Index()] = pool
	return st.log.NewWriter(pool, wake), nil
}

// window says how many commits may overlap.
func (st *store) window() *congestion.Window {
	if st.cluster != nil {
		return st.cluster.window
	}
	return st.log.Window()
}

// wrote is called after each of the log's writes.
func (st *store) wrote(tookNs int64, _ int) {
	st.slow.Wrote(tookNs)
	st.maintenance.Wake()
	st.clockAlarm.Ring()
}

// newReader returns a reader of the log for one goroutine.
func (st *store) newReader() broker.Reader { return st.log.NewReader() }

// shortage is what this node refuses for lack of space.
func (st *store) shortage() aof.Shortage {
	if st.cluster != nil {
		return st.cluster.Shortage()
	}
	return st.log.Shortage()
}

// memoryFull reports whether this node has no memory for more state or, if it leads, another one.
func (st *store) memoryFull() bool {
	return st.memory.full() || (st.cluster != nil && st.cluster.FollowerMemoryFull())
}

// Applied implements maintenance.Node.
func (st *store) Applied() uint64 {
	if st.cluster != nil {
		return st.cluster.Applied()
	}
	return st.log.Durable()
}

// Synced implements plain.Storage and maintenance.Node.
func (st *store) Synced() uint64 { return min(st.log.Durable(), st.Applied()) }

// DiskBytes implements plain.Storage.
func (st *store) DiskBytes() int64 { return st.log.DiskBytes() }

// Reclaim implements plain.Storage.
func (st *store) Reclaim() <-chan struct{} { return st.maintenance.Reclaim() }

// erase implements plain.Options.Erase.
func (st *store) erase(archives []string) (plain.Erased, error) {
	erased, err := st.maintenance.Erase(archives...)
	if err != nil {
		return plain.Erased{}, err
	}
	kept := make([]plain.Kept, len(erased.Kept)) // never nil: the response has a list
	for i, k := range erased.Kept {
		kept[i] = plain.Kept(k)
	}
	return plain.Erased{Segments: erased.Segments, Kept: kept}, nil
}

// startBackground begins checkpoints and maintenance. They need the loops and, in a cluster, the Raft node.
func (st *store) startBackground(b *broker.Broker) {
	st.checkpoints.capture.Store(new(b.Capture))
	if st.installed > 0 { // reclaiming needs two checkpoints
		st.tasks.Go(func() { st.Checkpoint(st.installed) })
	}
	st.maintenance.Start(b)
	st.tasks.Go(func() { st.watchClock(b) })
}

// close makes a last checkpoint and closes the log, after the loops have stopped.
func (st *store) close() error {
	st.end()
	st.remote.Close()
	st.maintenance.Stop()
	st.tasks.Wait()
	unsaved := st.flushArchive()
	st.maintenance.AwaitErase()
	st.lastCheckpoint()
	err := st.log.Close()
	for _, pool := range st.pools {
		if pool != nil {
			go pool.Close() // it waits for its writes, which never end if the disk hangs
		}
	}
	return errors.Join(unsaved, err)
}
