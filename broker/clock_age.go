package broker

// StampMs implements clock.Ages.
func (b *Broker) StampMs() uint64 {
	ms, _ := b.clock.confirmedNow()
	return ms
}

// AgeMs implements clock.Ages, by the rule of retention.
func (b *Broker) AgeMs(stampMs uint64) uint64 { return b.clock.age(stampMs) }

// confirmedNow is the log's time without a jump that no frame has followed. Such a jump has no note yet, and a reader
// of the clock must not make it last.
//
// A single node that has written nothing since its start is the exception, or it would never count the time for which
// it was off. That is returned as the pause that its first frame will note.
func (c *logClock) confirmedNow() (nowMs uint64, pause *ClockJump) {
	wall, steady := c.read()
	nowMs = uint64(max(steady+c.ahead.Load(), 0))
	if c.firstMs.Load() != 0 || (!c.alone && nowMs != 0) {
		return nowMs, nil
	}
	running := uint64(steady - c.began.steadyMs)
	wall = min(wall, c.began.wallMs+running)
	if nowMs > running && wall >= nowMs+jumpMsMin {
		pause = &ClockJump{FromMs: nowMs - running, ToMs: wall - running}
	}
	return max(nowMs, wall), pause
}

func (c *logClock) age(stampMs uint64) uint64 {
	nowMs, pause := c.confirmedNow()
	notes := *c.notes.Load()
	if pause != nil {
		notes.Jumps = append(notes.Jumps[:len(notes.Jumps):len(notes.Jumps)], *pause)
	}
	ms := notes.written(stampMs, nowMs, jumpProbationMs)
	// A pause is measured from the last frame, but the process before it took stamps for as long as it ran.
	for _, j := range notes.Jumps {
		if j.FromMs < stampMs && stampMs < j.ToMs && j.ToMs <= nowMs {
			ms = max(ms, min(stampMs+j.skippedMs(stampMs, ms, nowMs, jumpProbationMs), j.ToMs))
		}
	}
	return nowMs - min(nowMs, ms)
}
