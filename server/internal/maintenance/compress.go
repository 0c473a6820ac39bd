package maintenance

import (
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	compressPollInterval = time.Minute // or CompressAfter, if that is less
	compressTimeSlice    = time.Second // after which no further segment is begun, so that reclaiming gets its turn
)

// compress compresses segments for a while, if some may be due.
func (r *reclaimer) compress() {
	if r.m.CompressAfter == 0 || (r.now.Before(r.compressAt) && !r.m.Log.Full()) {
		return
	}
	live := r.liveness(r.m.Engine.NeededFrom)
	retained := func(s record.Stream, offsets aof.Range, timeMs uint64) uint64 {
		if r.m.expiresSoon(s, offsets.Next, timeMs) {
			return 0
		}
		return live.Count(s, offsets.First, offsets.Next)
	}
	for began := time.Now(); time.Since(began) < compressTimeSlice; {
		more, err := r.m.Log.Compress(retained)
		r.m.warnOnce(&r.lastCompressError, "cannot compress a segment", err)
		if !more {
			r.compressAt = r.now.Add(min(r.m.CompressAfter, compressPollInterval))
			return
		}
	}
}

// expiresSoon reports whether retention will drop a partition's messages before an offset, written by timeMs, within
// another CompressAfter. For a limit of size, the partition is taken to grow as it has since then.
func (m *Maintainer) expiresSoon(s record.Stream, next, timeMs uint64) bool {
	t := m.Engine.TopicByID(s.Topic)
	if t == nil || engine.IsInternal(s) {
		return false
	}
	policy := m.Engine.Retention(t, s.Partition)
	ageMs := float64(max(m.Clock.Now().UnixMilli()-int64(timeMs), 1))
	thenMs := ageMs + float64(m.CompressAfter.Milliseconds())
	return (policy.TTLMs > 0 && thenMs >= float64(policy.TTLMs)) ||
		(policy.MaxBytes > 0 && float64(m.Log.BytesFrom(s, next))*thenMs/ageMs >= float64(policy.MaxBytes))
}
