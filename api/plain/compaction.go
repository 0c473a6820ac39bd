package plain

import (
	"math"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
)

// compaction is the JSON form of an engine.Compaction.
type compaction struct {
	On          bool    `json:"-"`
	Retention   bool    `json:"retention"`
	TombstoneMs uint64  `json:"tombstone_ms"`
	MinLagMs    uint64  `json:"min_lag_ms"`
	MaxLagMs    uint64  `json:"max_lag_ms"`
	DirtyRatio  float64 `json:"dirty_ratio"`
}

type compactionState struct {
	Compact  bool       `json:"compact"`
	Settings compaction `json:"compaction,omitzero"`
}

func stateOf(c engine.Compaction) compactionState {
	if !c.On {
		return compactionState{}
	}
	return compactionState{true, compaction(c)}
}

// SetCompaction turns a topic's compaction on or off, or changes the settings that the request names.
func SetCompaction(r *Request) (any, error) {
	var q struct {
		Compact     *bool    `json:"compact"`
		Retention   *bool    `json:"retention"`
		TombstoneMs *uint64  `json:"tombstone_ms"`
		MinLagMs    *uint64  `json:"min_lag_ms"`
		MaxLagMs    *uint64  `json:"max_lag_ms"`
		DirtyRatio  *float64 `json:"dirty_ratio"`
	}
	type answer struct {
		OK    ok     `json:"ok"`
		Topic string `json:"topic"`
		compactionState
		Warning string `json:"warning,omitempty"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	a := answer{Topic: r.Path["topic"], Warning: unitWarning(r.Body, "tombstone_ms", "min_lag_ms", "max_lag_ms")}
	err := r.SetCompaction(a.Topic, func(c *engine.Compaction) error {
		if q.Compact == nil && !c.On {
			return problem.BadCompaction.With(`topic %q is not compacted: add "compact":true`, a.Topic)
		}
		setIfGiven(&c.On, q.Compact)
		setIfGiven(&c.Retention, q.Retention)
		setIfGiven(&c.TombstoneMs, q.TombstoneMs)
		setIfGiven(&c.MinLagMs, q.MinLagMs)
		setIfGiven(&c.MaxLagMs, q.MaxLagMs)
		setIfGiven(&c.DirtyRatio, q.DirtyRatio)
		if max(c.TombstoneMs, c.MinLagMs, c.MaxLagMs) > math.MaxInt64 {
			return problem.BadCompaction.With("times must be integers from 0 to 2^63-1")
		}
		a.compactionState = stateOf(*c)
		return nil
	})
	return a, err
}
