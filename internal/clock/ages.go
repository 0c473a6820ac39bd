package clock

import "time"

// Ages is the one rule by which all that deletes tells how old something is. It counts the time that has really passed,
// so a clock that was wrong for a while makes nothing older. Any goroutine may use it.
type Ages interface {
	// StampMs is the present, on the scale of the frames' times. It may be stored.
	StampMs() uint64
	// AgeMs is the time since a stamp or a frame. It is never less for an earlier one, and 0 for one in the future.
	AgeMs(stampMs uint64) uint64
}

// Trusted is Ages by a clock that is never wrong, as that of a simulation.
type Trusted func() time.Time

// StampMs implements Ages.
func (now Trusted) StampMs() uint64 { return uint64(max(now().UnixMilli(), 0)) }

// AgeMs implements Ages.
func (now Trusted) AgeMs(stampMs uint64) uint64 { return max(now.StampMs(), stampMs) - stampMs }
