package maintenance

import (
	"testing"
	"time"

	"ayder/aof/aoftest"
)

// While nothing is written, the loops are not asked for their state again and again.
func TestNoCheckpointOfWhatHasOne(t *testing.T) {
	disk := aoftest.NewMemFS(1)
	m, node := newMaintainer(t, disk, openLog(t, disk))
	r := &reclaimer{m: m, now: time.Now()}
	if r.checkpoint(1) || node.checkpoints > 0 {
		t.Errorf("asked %d times", node.checkpoints)
	}
}

// Checkpoints that free little for their size can wait, but not until the disk is full and writes are refused.
func TestScarceSpaceIsWorthACheckpoint(t *testing.T) {
	const stateBytes, frees = 1 << 20, 3 << 20
	for free, want := range map[int64]bool{100 * frees: false, frees: true} {
		disk := aoftest.NewMemFS(1)
		m, node := newMaintainer(t, disk, openLog(t, disk))
		disk.SetSpace(free)
		node.synced, node.state.Bytes = 1, stateBytes
		now := time.Now()
		r := &reclaimer{m: m, now: now, lastCheckpoint: now.Add(-checkpointIntervalMin)}
		if got := r.checkpoint(frees); got != want {
			t.Errorf("with %d bytes free, checkpoints were made: %v", free, got)
		}
	}
}

// An idle node neither lists its keys nor looks at its segments, until something happens.
func TestReclaimerGoesIdle(t *testing.T) {
	disk := aoftest.NewMemFS(1)
	m, node := newMaintainer(t, disk, openLog(t, disk))
	r, now := &reclaimer{m: m}, time.Now()
	listsInAnHour := func() int {
		node.lists = 0
		for end := now.Add(time.Hour); now.Before(end); now = now.Add(reclaimPollInterval) {
			r.tick(now)
		}
		return node.lists
	}
	for range 2 {
		node.state.Sealed++
		if first, second := listsInAnHour(), listsInAnHour(); first != 1 || second != 0 {
			t.Fatalf("%d lists, and %d in the next hour", first, second)
		}
	}
}
