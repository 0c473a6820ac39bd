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

// evictionListedMs is how long the eviction of a live session stays a problem.
const evictionListedMs = 10 * 60_000

func (s *Server) sessionsProblem(l *health.List) {
	stats := s.store.engine.Sessions()
	if stats.LiveEvictedMs == 0 || s.broker.AgeMs(stats.LiveEvictedMs) > evictionListedMs {
		return
	}
	l.Add(health.Problem{
		Kind: health.Idempotency, Subject: "sessions",
		Reason: fmt.Sprintf("it evicts sessions within a minute of their last call, because %d have filled their %s: "+
			"a retry may fail as uncertain", stats.Count, units.FormatSize(s.store.engine.Config().SessionBytesMax)),
		Advice: "raise --memory-limit, have programs keep a client instead of making new ones, " +
			"or give producers fewer batches in flight",
	})
}
