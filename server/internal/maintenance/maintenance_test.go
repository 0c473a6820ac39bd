package maintenance

import (
	"log/slog"
	"testing"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/clock"
	"ayder/test/testkit"
)

// idleNode has applied nothing, and counts what its loops are asked for. Any other call panics.
type idleNode struct {
	Node
	Broker
	state              Checkpoints
	synced             uint64
	checkpoints, lists int
}

func (n *idleNode) Applied() uint64          { return 0 }
func (n *idleNode) Synced() uint64           { return n.synced }
func (n *idleNode) Checkpoints() Checkpoints { return n.state }

func (n *idleNode) CheckpointBoth() bool {
	n.checkpoints++
	return true
}

func (n *idleNode) LiveSnapshots(done func([]engine.LiveSnapshot)) {
	n.lists++
	done(nil)
}

const testSegmentBytes = 32 << 10

func openLog(t *testing.T, disk aof.FS) *aof.Log {
	t.Helper()
	o := aof.Options{Dir: "data", FS: disk, SegmentBytes: testSegmentBytes, FrameBytesMax: 20 << 10}
	log, err := aof.Open(o, nil)
	testkit.Must(t, err)
	t.Cleanup(func() { log.Close() })
	return log
}

// newMaintainer starts no goroutine: the test calls the ticks.
func newMaintainer(t *testing.T, disk aof.FS, log *aof.Log) (*Maintainer, *idleNode) {
	node := new(idleNode)
	m := New(t.Context(), Options{
		Log: log, Engine: engine.New(engine.Config{Shards: 1}), Node: node, FS: disk, Dir: "data",
		SegmentBytes: testSegmentBytes, Clock: clock.System{}, Logger: slog.New(slog.DiscardHandler),
	})
	m.broker = node
	return m, node
}
