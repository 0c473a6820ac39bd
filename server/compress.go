package server

import (
	"path/filepath"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/server/config"
)

const (
	compressLook = time.Minute // at most, between looks for a segment that is due
	compressTurn = time.Second // after which no further segment is begun, so that reclaiming gets its turn
)

// chooseCompression settles the age from which segments are compressed. Unless the operator has set it, that happens
// only in a directory which no earlier version has used, because those cannot read the result.
func (st *store) chooseCompression() error {
	fsys, c := st.o.FS, &st.o.Config
	member, err := raftlog.HasState(fsys, c.DataDir)
	if err == nil && !member && st.log.LastIndex() == 0 {
		err = aof.MarkForCompression(fsys, c.DataDir)
	}
	if c.CompressAfter != config.CompressAuto {
		st.compressAfter = c.CompressAfter
	} else if _, missing := aof.FileSize(fsys, filepath.Join(c.DataDir, aof.CompressMarker)); missing == nil {
		st.compressAfter = config.CompressAfterNew
	}
	return err
}

// coldBefore implements aof.Options.ColdBefore.
func (st *store) coldBefore() uint64 {
	if st.compressAfter == 0 {
		return 0
	}
	return uint64(max(st.o.Clock.Now().Add(-st.compressAfter).UnixMilli(), 0))
}

// compress compresses segments for a while, if some may be due.
func (r *reclaimer) compress() {
	if r.st.compressAfter == 0 || (r.now.Before(r.compressAt) && !r.st.log.Full()) {
		return
	}
	live := r.alive(r.st.engine.NeededFrom)
	lasting := func(s record.Stream, offsets aof.Range, timeMs uint64) uint64 {
		if r.st.expiresSoon(s, offsets.Next, timeMs) {
			return 0
		}
		return live.Count(s, offsets.First, offsets.Next)
	}
	for began := time.Now(); time.Since(began) < compressTurn; {
		more, err := r.st.log.Compress(lasting)
		r.st.warnOnce(&r.compressFailed, "cannot compress a segment", err)
		if !more {
			r.compressAt = r.now.Add(min(r.st.compressAfter, compressLook))
			return
		}
	}
}

// expiresSoon reports whether retention will drop a partition's messages before an offset, written by timeMs, within
// another compressAfter. For a limit of size, the partition is taken to grow as it has since then.
func (st *store) expiresSoon(s record.Stream, next, timeMs uint64) bool {
	t := st.engine.TopicByID(s.Topic)
	if t == nil || engine.IsInternal(s) {
		return false
	}
	policy := st.engine.Retention(t, s.Partition)
	ageMs := float64(max(st.o.Clock.Now().UnixMilli()-int64(timeMs), 1))
	thenMs := ageMs + float64(st.compressAfter.Milliseconds())
	return (policy.TTLMs > 0 && thenMs >= float64(policy.TTLMs)) ||
		(policy.MaxBytes > 0 && float64(st.log.BytesFrom(s, next))*thenMs/ageMs >= float64(policy.MaxBytes))
}
