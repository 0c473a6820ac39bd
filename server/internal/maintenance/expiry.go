package maintenance

import (
	"cmp"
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

// expiry implements aof.ExpiryFunc, for retention and for eviction. For a limit of size, the partition is taken to grow
// as it has since the run began, unless it has stopped.
func (m *Maintainer) expiry(run aof.Run) (time.Duration, bool) {
	s := run.Stream
	t := m.Engine.TopicByID(s.Topic)
	if t == nil || engine.IsInternal(s) {
		return 0, false
	}
	policy := m.localPolicy(t, s.Partition)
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

// localPolicy is the stricter of a partition's retention and its part of the topic's local limits.
func (m *Maintainer) localPolicy(t *engine.Topic, partition uint32) engine.Policy {
	policy := m.Engine.Retention(t, partition)
	rule, _ := m.Engine.TierRuleOf(t)
	if rule.Off || t.WhyUntierable() != "" {
		return policy
	}
	policy.TTLMs = stricter(policy.TTLMs, rule.LocalMs)
	if rule.LocalBytes > 0 && partition < t.Partitions() {
		all := uint64(1)
		for i := range t.Partitions() {
			all += t.Partition(i).Bytes()
		}
		share := float64(t.Partition(partition).Bytes()) / float64(all)
		policy.MaxBytes = stricter(policy.MaxBytes, 1+uint64(share*float64(min(rule.LocalBytes, math.MaxInt64))))
	}
	return policy
}

// stricter returns the lower of two limits, of which 0 is none.
func stricter(a, b uint64) uint64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// storedShare is how much of a partition's size, which retention counts, is left after batches were compressed.
func (m *Maintainer) storedShare(s record.Stream) float64 {
	p := m.Engine.Partition(s)
	if p == nil || !m.Engine.CompressedInUse() {
		return 1
	}
	first := p.FirstLocal()
	held := p.Stats()
	// Only the partition's loop knows its local bytes, so evicted messages are taken to be as large as the others.
	local := float64(held.Bytes) * min(float64(held.Next-first)/float64(max(held.Next-held.Floor, 1)), 1)
	return min(float64(m.Log.BytesFrom(s, first))/max(local, 1), 1)
}
