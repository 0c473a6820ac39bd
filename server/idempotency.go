package server

import (
	"fmt"
	"time"

	"ayder/engine"
	"ayder/internal/health"
	"ayder/internal/metrics"
	"ayder/internal/units"
)

func (s *Server) idempotencyStats() engine.IdempotencyStats {
	return s.store.engine.IdempotencyStats(s.broker.NowMs())
}

func (s *Server) idempotencyMetrics() metrics.Idempotency {
	stats := s.idempotencyStats()
	return metrics.Idempotency{
		Keys: stats.Keys, Bytes: stats.Bytes, BytesMax: stats.BytesMax, Dropped: stats.Dropped,
		ReachMs: stats.ReachMs(), WindowMs: stats.WindowMs,
	}
}

// idempotencyProblem lists the limit that has dropped the newest key, until that key would have expired anyway.
func (s *Server) idempotencyProblem(l *health.List) {
	stats, c := s.idempotencyStats(), &s.o.Config
	if stats.ReachMs() == stats.WindowMs {
		return
	}
	cause := fmt.Sprintf("they have filled their %s", units.FormatSize(stats.BytesMax))
	remedy := "raise --memory-limit or --idempotency-bytes"
	switch {
	case stats.ReachByWindowKeysMs < stats.ReachByBytesMs:
		cause = fmt.Sprintf("a partition or a prefix keeps only %d", s.store.engine.Config().IdemKeysMax)
		remedy = "raise --idempotency-keys"
	case stats.BytesMax < c.IdempotencyBytes:
		remedy += " on the smallest node"
	}
	duration := func(ms uint64) time.Duration { return time.Duration(ms) * time.Millisecond }
	l.Add(health.Problem{
		Kind: health.Idempotency,
		Reason: fmt.Sprintf("its idempotency keys reach back %v, not %v, because %s: a later retry is stored twice",
			duration(stats.ReachMs()).Truncate(time.Second), duration(stats.WindowMs), cause),
		Advice: remedy + ", upgrade the producers' libraries, or lower --idempotency-window to what retries need",
	})
}
