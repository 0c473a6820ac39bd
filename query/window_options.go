package query

// TimeOptions say how a pipeline's event time moves. Whoever feeds its operator acts on them, because they need a
// clock. They have no effect on a batch run, which has all its messages.
type TimeOptions struct {
	IdleTimeoutMs *int64 // the silence after which event time runs on by itself; nil: never
	MaxAheadMs    *int64 // how far ahead of the server's clock a time may be to move the watermark at once; nil: 0
	ShiftMs       int64  // that the window's time adds to a message's, which is no sign of a clock that is ahead
}

// TimeOptions returns those of the window.
func (r *QueryRequest) TimeOptions() TimeOptions { return r.Window.timeOptions() }

func (w *Window) timeOptions() TimeOptions {
	if w == nil {
		return TimeOptions{}
	}
	return TimeOptions{IdleTimeoutMs: w.IdleTimeoutMs, MaxAheadMs: w.MaxAheadMs}
}

// TimeOptions returns those of the window.
func (r *JoinRequest) TimeOptions() TimeOptions {
	return TimeOptions{IdleTimeoutMs: r.Window.IdleTimeoutMs, MaxAheadMs: r.Window.MaxAheadMs}
}

func (o TimeOptions) check() error {
	if err := inRange("window.idle_timeout_ms", o.IdleTimeoutMs, 1, windowMsMax); err != nil {
		return err
	}
	return inRange("window.max_ahead_ms", o.MaxAheadMs, 0, windowMsMax)
}
