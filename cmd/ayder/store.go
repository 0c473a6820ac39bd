package main

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/api"
	"ayder/api/plain"
	"ayder/broker"
	"ayder/cmd/ayder/internal/backup"
	"ayder/cmd/ayder/internal/config"
	"ayder/engine"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

// The store is the engine, the log, and the checkpoints that connect them. Opening it loads the newest checkpoint and
// replays the log's tail. A checkpoint is made when a segment is full and on a clean stop. A failed checkpoint only
// slows the next start, so it is logged rather than returned.

// store is the engine and its log: opened together, because the log's tail completes the state
// that the checkpoint holds.
type store struct {
	engine *engine.Engine
	log    *aof.Log
	logger *slog.Logger

	dir          string
	segmentBytes int64
	incomplete   bool // messages were missing at the start

	cluster *cluster          // nil: a single node
	replay  *raftlog.Recovery // what of the log is known to be committed; nil: a single node

	// checkpointer has every loop encode its part of the state; nil until there are loops and, in a cluster,
	// the node. The log's goroutine reads it.
	checkpointer atomic.Pointer[func(done func(payload []byte))]
	marked       atomic.Uint64 // index of the newest checkpoint
	older        atomic.Uint64 // and of the one before it; 0: unknown
	writing      sync.Mutex    // one checkpoint after the other
	weight       atomic.Int64  // bytes of the newest checkpoint, written or not
	since        int64         // bytes of segments completed since sealed made one; the log's goroutine's
	closing      chan struct{} // closed when no loop will answer any more
	tasks        sync.WaitGroup

	passWanted atomic.Pointer[chan struct{}] // set by Reclaim, taken and closed by the reclaimer
}

// openStore opens the store. A cluster node with a damaged log quarantines what it must, at worst everything, and
// fetches it again from the other nodes.
func openStore(c *config.Config, logger *slog.Logger) (*store, error) {
	st, err := openOnce(c, logger)
	for _, all := range []bool{false, true} {
		if c.HA == nil || !errors.Is(err, aof.ErrDamaged) {
			break
		}
		if err := raftlog.Quarantine(aof.OS(), c.DataDir, c.HA.NodeID, err, all, logger); err != nil {
			return nil, err
		}
		st, err = openOnce(c, logger)
	}
	return st, err
}

func openOnce(c *config.Config, logger *slog.Logger) (*store, error) {
	began := time.Now()
	st := &store{logger: logger, dir: c.DataDir, segmentBytes: c.SegmentBytes, closing: make(chan struct{})}
	st.engine = engine.New(engine.Config{
		Shards: c.Loops, IdemWindowMs: uint64(c.IdempotencyWindow.Milliseconds()), IdemKeysMax: c.IdempotencyKeys,
		RocketBytesMax: c.RocketBytes, Memory: &blocks{},
	})
	if err := st.prepare(c); err != nil {
		return nil, err
	}
	index, payload, err := aof.LoadCheckpoint(aof.OS(), c.DataDir, logger)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	if payload != nil {
		if err := st.engine.Restore(payload); err != nil {
			return nil, fmt.Errorf("checkpoint at index %d: %w", index, err)
		}
	}
	st.marked.Store(index)
	st.weight.Store(int64(len(payload)))
	o := aof.Options{
		Dir: c.DataDir, SegmentBytes: c.SegmentBytes, TailBytes: c.TailBytes, Logger: logger, ReplayAfter: index,
		WritersMax: c.Loops, InFlightMax: c.CommitsInFlight, FrameBytesMax: frameBytesMax(c), OnSealed: st.sealed,
		CheckpointBytes: st.weight.Load,
	}
	replay := st.engine.ApplyReplay
	if c.HA != nil {
		st.replay = raftlog.NewRecovery(index, replay)
		replay = st.replay.Frame
		st.cluster = &cluster{logger: logger}
		o.Committed, o.OnDamage = st.replay.Committed, st.replay.Damaged
	}
	st.log, err = aof.Open(o, replay)
	if err != nil {
		return nil, err
	}
	if c.HA != nil && index > 0 && st.replay.Applied() < st.log.FirstIndex() { // raft needs that entry's term
		damage := fmt.Errorf("%w: entry %d was reclaimed, and no newer checkpoint can be read", aof.ErrDamaged, index)
		return nil, errors.Join(damage, st.log.Close())
	}
	st.noteMissing()
	logger.Info("log opened",
		"checkpoint", index, "last_index", st.log.LastIndex(), "took", time.Since(began).Round(time.Millisecond))
	return st, nil
}

// prepare checks what the directory was last used for. A cluster node may have started to replace its log.
func (st *store) prepare(c *config.Config) error {
	if backup.Unfinished(c.DataDir) {
		return fmt.Errorf("%s: a restore into it did not finish: empty it and restore again", c.DataDir)
	}
	if c.HA != nil {
		installed, err := raftlog.FinishInstall(aof.OS(), c.DataDir)
		if installed {
			st.logger.Info("the log was replaced by the leader's", "dir", c.DataDir)
		}
		return err
	}
	member, err := raftlog.HasState(aof.OS(), c.DataDir)
	if err == nil && member {
		err = fmt.Errorf(
			"%s belongs to a cluster node: its newest entries may not be committed; start it with AYDER_HA_ENABLED=1",
			c.DataDir)
	}
	return err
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

// openLog gives a loop its writer: on the loop's own ring where it has one, else on threads.
func (st *store) openLog(l *netpoll.Loop, wake func()) (broker.Log, error) {
	if st.cluster != nil {
		return st.cluster.NewProposer(wake), nil
	}
	sub, err := submitter(l)
	if err != nil {
		return nil, err
	}
	return st.log.NewWriter(sub, wake), nil
}

// newReader returns a reader of the log for one goroutine.
func (st *store) newReader() broker.Reader { return st.log.NewReader() }

// sealed is called by the log when a segment is full. It makes a checkpoint, unless that would be more than twice as
// large as the data written since the last one. So a store of ten million keys, 200 MB, is not rewritten for every 64
// MiB, and a start after a crash replays half as much as it loads, which takes about as long.
func (st *store) sealed(last uint64) {
	if st.since += st.segmentBytes; 2*st.since < st.weight.Load() {
		return
	}
	st.since = 0
	st.markSealed(last)
}

// markSealed makes a checkpoint at the end of a sealed segment or, on a single node, after it. Any goroutine may call
// it.
func (st *store) markSealed(last uint64) {
	if st.checkpointer.Load() == nil {
		return
	}
	index := st.log.Durable() // read before the shards are asked: what they encode includes all of it
	if st.cluster != nil {
		if !st.cluster.AwaitApplied(last, st.closing) {
			return
		}
		index = last // so that the sealed segments and the checkpoint make a whole for a node that is far behind
	}
	st.mark(index)
}

// advances tells whether a checkpoint at index is worth making. On a full disk that includes one that only replaces the
// older of the two, which decides what may be reclaimed.
func (st *store) advances(index uint64) bool {
	newest := st.marked.Load()
	return index > newest || index+1 == newest && index > st.older.Load() && st.log.Full()
}

// mark makes a checkpoint at index, which the loops have applied.
func (st *store) mark(index uint64) {
	checkpoint := st.checkpointer.Load()
	if checkpoint == nil || !st.advances(index) {
		return
	}
	written := make(chan struct{})
	(*checkpoint)(func(payload []byte) {
		st.write(index, payload)
		close(written)
	})
	select {
	case <-written:
	case <-st.closing:
	case <-time.After(checkpointTimeout):
		st.logger.Warn("checkpoint skipped: the loops did not respond", "index", index)
	}
}

// write stores a checkpoint. A failure only slows the next start.
func (st *store) write(index uint64, payload []byte) {
	st.writing.Lock()
	defer st.writing.Unlock()
	if !st.advances(index) {
		return
	}
	st.weight.Store(int64(len(payload)))
	if err := st.log.WriteCheckpoint(index, payload); err != nil {
		st.logger.Warn("checkpoint failed", "index", index, "error", err)
		return
	}
	newest := st.marked.Load()
	st.older.Store(min(index, newest))
	if index < newest {
		return
	}
	st.marked.Store(index)
	if st.cluster != nil {
		st.cluster.Checkpointed(index)
	}
}

// close makes a last checkpoint and closes the log, after the loops have stopped. A cluster node makes its checkpoint
// earlier (leave), because stopped loops may have missed the last commits.
func (st *store) close() error {
	close(st.closing)
	st.log.EndReclaim()
	st.tasks.Wait()
	// A loop that gave up waiting has not applied what other loops wrote for it later. The next start replays that.
	if st.log.Err() == nil && st.cluster == nil && st.log.Delivered() {
		captures := make([]*engine.Capture, st.engine.Config().Shards)
		for i := range captures {
			captures[i] = st.engine.Shard(i).Capture()
		}
		st.write(st.log.Durable(), engine.EncodeCaptures(captures))
	}
	return st.log.Close()
}

// leave ends this node's part in its cluster, while its loops still run.
func (st *store) leave(timeout time.Duration) {
	st.cluster.stop(timeout)
	st.mark(st.cluster.Applied())
}

func (st *store) observe(s *metrics.Sample) {
	s.Log = metrics.Log{
		LastIndex: st.log.LastIndex(), DurableIndex: st.log.Durable(), DiskBytes: uint64(st.log.DiskBytes()),
		Failed: st.log.Err() != nil,
	}
	stats := st.log.Stats()
	s.Log.Writes, s.Log.AppendedBytes = stats.Commits.Load(), stats.AppendedBytes.Load()+stats.PaddingBytes.Load()
	s.Log.FreeBytes, s.Log.SizeBytes = diskSpace(st.dir)
	if _, bytes, err := repair.QuarantineUsage(aof.OS(), st.dir); err == nil { // else what is known is less
		s.Log.AsideBytes = uint64(bytes)
	}
}

// self is the node-local information that /metrics_ha adds to the cluster's status.
func (st *store) self(c *config.Config) plain.Self {
	s := plain.Self{Version: version, DiskFull: st.log.Full()}
	s.DiskFree, s.DiskSize = diskSpace(st.dir)
	if c.HA != nil {
		s.AdvertiseAddr = c.HA.Self().RaftAddr()
	}
	return s
}
