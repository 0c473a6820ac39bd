package maintenance

import (
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/internal/clock"
	"ayder/server/internal/compact"
)

// logTime is a Broker whose log's time the test sets.
type logTime struct {
	Broker
	now time.Time
}

func (l *logTime) StampMs() uint64 { return uint64(l.now.UnixMilli()) }

func (l *logTime) AgeMs(ms uint64) uint64 {
	return clock.Trusted(func() time.Time { return l.now }).AgeMs(ms)
}

// A cluster's node starts at the time of its last frame, which may be long before the tombstones were cleared.
func TestARestartDoesNotShortenTheTimeOfTombstones(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for cleared, wait := range map[time.Duration]time.Duration{-time.Hour: day - time.Hour, 1000 * day: day} {
		disk := aoftest.NewMemFS(1)
		m, _ := newMaintainer(t, disk, openLog(t, disk))
		log := new(logTime)
		m.broker = log
		p := new(partitionState)
		p.policy.TombstoneMs = uint64(day.Milliseconds())
		p.savedProgress = savedProgress{Tombstone: compact.None, Cleared: 1}
		p.ClearedMs = uint64(now.Add(cleared).UnixMilli())
		for _, at := range []time.Duration{-7 * day, 0, wait - time.Hour, wait + time.Hour} {
			log.now = now.Add(at)
			m.cleaner.tombstonesWantScan(p, false)
			if gone := p.Horizon > 0; gone != (at > wait) {
				t.Fatalf("cleared at %v: at %v the horizon is %d", cleared, at, p.Horizon)
			}
		}
	}
}
