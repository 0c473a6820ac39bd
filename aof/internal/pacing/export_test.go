package pacing

import "time"

// SetClock replaces the budget's time. It must precede any other use.
func (b *Budget) SetClock(now func() time.Duration, sleep func(time.Duration)) {
	b.now, b.sleep = now, sleep
}
