package slow

import (
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// collection is one cycle of the garbage collector.
type collection struct {
	span
	pauseNs int64 // for which it stopped the world
}

// collector tells when the garbage collector ran.
//
// The runtime records only when a cycle ended, and its pauses. So the time for which its dedicated workers have marked,
// as a mean of the recent cycles, stands for the length. That is right for one worker, and too long for many.
type collector struct {
	stats      debug.GCStats
	cycles     int64
	dedicatedS float64
	markNs     int64
}

// since returns the collections that have ended at from or later. now is the time by the same clock.
func (c *collector) since(from, now int64) (found []collection) {
	wall := time.Now() // at once, because reading the statistics can take milliseconds
	debug.ReadGCStats(&c.stats)
	if cycles := c.stats.NumGC - c.cycles; cycles > 0 {
		sample := []metrics.Sample{{Name: "/cpu/classes/gc/mark/dedicated:cpu-seconds"}}
		metrics.Read(sample)
		dedicatedS := sample[0].Value.Float64()
		c.markNs = int64((dedicatedS - c.dedicatedS) * 1e9 / float64(cycles))
		c.cycles, c.dedicatedS = c.stats.NumGC, dedicatedS
	}
	for i, ended := range c.stats.PauseEnd { // newest first
		end, pauseNs := now-int64(wall.Sub(ended)), int64(c.stats.Pause[i])
		if end < from {
			break
		}
		found = append(found, collection{span{end - pauseNs - c.markNs, end}, pauseNs})
	}
	return found
}
