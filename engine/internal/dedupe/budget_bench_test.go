package dedupe

import (
	"fmt"
	"testing"
)

// BenchmarkPutAtTheBudget adds keys to windows by turns, so that each pushes out another.
func BenchmarkPutAtTheBudget(b *testing.B) {
	for _, windows := range []int{1, 16, 1000} {
		b.Run(fmt.Sprint(windows), func(b *testing.B) {
			s, now := newTestServer(Limits{never, never, 8 << 20}, 3, windows), uint64(0)
			for s.dropped.Load() == 0 {
				now++
				s.put(int(now)%windows, now)
			}
			for b.Loop() {
				now++
				s.put(int(now)%windows, now)
			}
		})
	}
}
