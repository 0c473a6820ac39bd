package maintenance

import (
	"math"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	expiryMax = 100 * 365 * 24 * time.Hour // beyond which an expiry counts as none

	// A partition has stopped growing if it has had no message for 1/n of the time since a run began.
	stoppedDivisor = 4
	stoppedMin     = time.Minute
)

// expiry implements aof.ExpiryFunc. For a limit of size, the partition is taken to grow as it has since the run began,
// unless it has stopped.
func (m *Maintainer) expiry(run aof.Run) (time.Duration, bool) {
	s := run.Stream
	t := m.Engine.TopicByID(s.Topic)
	if t == nil || engine.IsInternal(s) {
		return 0, false
	}
	policy := m.Engine.Retention(t, s.Partition)
	nowMs, inMs := float64(m.Clock.Now().UnixMilli()), math.Inf(1)
	if policy.TTLMs > 0 {
		inMs = float64(run.LastMs) + float64(policy.TTLMs) - nowMs
	}
	ageMs, quietMs := max(nowMs-float64(run.FirstMs), 1), nowMs-float64(run.StreamEndMs)
	if policy.MaxBytes > 0 && quietMs <= max(ageMs/stoppedDivisor, float64(stoppedMin.Milliseconds())) {
		bytesPerMs := float64(max(m.Log.BytesFrom(s, run.First), 1)) / ageMs
		most := float64(policy.MaxBytes) * m.storedShare(s)
		inMs = min(inMs, (most-float64(m.Log.BytesFrom(s, run.Next)))/bytesPerMs)
	}
	if inMs > float64(expiryMax.Milliseconds()) {
		return 0, false
	}
	return time.Duration(max(inMs, 0)) * time.Millisecond, true
}

// storedShare is how much of a partition's size, which retention counts, is left after batches were compressed.
func (m *Maintainer) storedShare(s record.Stream) float64 {
	p := m.Engine.Partition(s)
	if p == nil || !m.Engine.CompressedInUse() {
		return 1
	}
	held := p.Stats()
	return min(float64(m.Log.BytesFrom(s, held.Floor))/float64(max(held.Bytes, 1)), 1)
}
