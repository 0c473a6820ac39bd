package broker

import (
	"ayder/internal/audit"
	"ayder/internal/record"
)

// firstWrite is where a call's commands begin in the log.
type firstWrite struct {
	timeMs uint64 // not later than that frame's; 0: nothing was written
	index  uint64 // 0: not known, because the wait for the commit has failed
}

func (w firstWrite) before() audit.RestorePoint {
	return audit.RestorePoint{TimeMs: max(w.timeMs, 1) - 1, Index: max(w.index, 1) - 1}
}

// RestorePoint is the state before the call's first write.
func (c *Call) RestorePoint() audit.RestorePoint { return c.first.before() }

// RestorePointOf is the state before a batch that is not committed yet, and so has no index. It runs on the batch's
// loop.
func RestorePointOf(b *record.Batch) audit.RestorePoint {
	return firstWrite{timeMs: b.Tag.(*pendingBatch).timeMs()}.before()
}

// destroy runs do, which destroys data on request and reports whether there was any. It logs what it did, with the time
// and the index of the state before, as a restore takes them. So the node that led has the only such line. The call's
// audit line says who has asked for it.
func (c *Call) destroy(did string, do func() (some bool, err error), attrs ...any) error {
	earlier := c.first
	c.first = firstWrite{}
	some, err := do()
	own := c.first
	if earlier.timeMs > 0 {
		c.first = earlier
	}
	if (err == nil && !some) || (err != nil && own.timeMs == 0) {
		return err
	}
	attrs = append(attrs, own.before().Attrs()...) // There are none for a rocket topic, whose messages are in no log.

	if err != nil { // a command that has timed out, or lost its leader, may still be committed
		did, attrs = "may have "+did, append(attrs, "error", err)
	}
	c.broker.options.Logger.Info(did, attrs...)
	return err
}
