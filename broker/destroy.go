package broker

import "time"

// firstWrite is where a call's commands begin in the log.
type firstWrite struct {
	timeMs uint64 // not later than that frame's; 0: nothing was written
	index  uint64 // 0: not known, because the wait for the commit has failed
}

// destroy runs do, which destroys data on request and reports whether there was any. It logs what it did, with the time
// and the index of the state before, as a restore takes them. So the node that led has the only line.
func (c *Call) destroy(did string, do func() (some bool, err error), attrs ...any) error {
	c.first = firstWrite{}
	some, err := do()
	if (err == nil && !some) || (err != nil && c.first.timeMs == 0) {
		return err
	}
	if c.first.timeMs > 0 { // the messages of a rocket topic are in no log
		before := time.UnixMilli(int64(c.first.timeMs) - 1).UTC()
		attrs = append(attrs, "restore_time", before.Format("2006-01-02T15:04:05.000Z07:00"))
	}
	if c.first.index > 0 {
		attrs = append(attrs, "restore_index", c.first.index-1)
	}
	if err != nil { // a command that has timed out, or lost its leader, may still be committed
		did, attrs = "may have "+did, append(attrs, "error", err)
	}
	c.broker.options.Logger.Info(did, attrs...)
	return err
}
