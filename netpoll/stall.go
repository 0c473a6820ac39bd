package netpoll

// Stall is a time in which a loop could not attend to its connections: a long turn, or a wait that ended late.
type Stall struct {
	From, To int64 // by Now
	Kind     StallKind
}

// StallKind says what the loop's thread did for most of a Stall.
type StallKind uint8

// The kinds of stall.
const (
	StallWorking  StallKind = iota // it worked on few things
	StallCrowded                   // it worked on the input or output of many connections
	StallRunnable                  // it waited for a core; only Linux tells
	StallBlocked                   // it slept while other threads ran, or waited for a page from the disk
	StallStopped                   // no thread of the process ran
)

// stallWatch finds a loop's stalls. The loop is its own witness, so that no thread has to tick beside it:
//
//   - It times its turns.
//   - While a connection is watched, it sleeps no longer than Options.StallNs. If it wakes much later, it has not run.
//   - An idle loop sleeps for as long as it likes. Afterwards it asks the sockets for the age of their input, and
//     should have woken when that came.
//
// What the thread did meanwhile follows from the kernel's accounts, which it reads after each stall and otherwise now
// and then. All times are by Now.
type stallWatch struct {
	minNs   int64
	report  func(Stall) // may be nil
	watched int         // connections, see Conn.Watch

	asleep         bool
	sleptAt, dueAt int64 // of the last wait; dueAt is 0 if it had no timeout
	wokeAt         int64 // the beginning of this turn
	receives       int64 // in this turn
	sends          int64 // in this turn

	gapEndedAt  int64 // of the last turn and wait of gapMsMin: input that came before may have lain unread
	absentUntil int64 // the end of the last such gap of at least AbandonedMs, be it only an idle sleep
	frozenUntil int64 // the end of the last stall of at least AbandonedMs

	longWait struct { // the last one
		from, to   int64
		lateFrom   int64 // the loop should have woken then
		sends      int64 // of the turn before it, which a ring carries out in the wait
		reported   bool  // from lateFrom on
		used       usage // in the period that it is part of
		usedIsRead bool
	}

	meter    meter
	turnsNs  int64 // the length of the turns since the meter was read
	activeNs int64 // that, and as much of the waits as may have been work in the kernel
}

func (w *stallWatch) start() {
	w.wokeAt = Now()
	w.gapEndedAt, w.longWait.reported = w.wokeAt, true // connections may have waited for the start
	w.meter.open()
}

func (w *stallWatch) stop() { w.meter.scheduler.close() }

// awake sets the loop's time, before it does anything.
func (l *Loop) awake() {
	w, now := &l.stalls, Now()
	if now-l.now >= ms(gapMsMin) {
		w.gapEndedAt = now
	}
	if now-l.now >= ms(AbandonedMs) {
		w.absentUntil = now
	}
	l.now = now
	if !w.asleep {
		return
	}
	sends := w.sends
	w.asleep = false
	w.wokeAt = now
	w.receives = 0
	w.sends = 0
	w.activeNs += min(now-w.sleptAt, waitWorkNsMax)
	if now-w.sleptAt < w.minNs {
		return
	}
	wait := &w.longWait
	wait.from = w.sleptAt
	wait.to = now
	wait.lateFrom = now
	wait.reported = true
	wait.usedIsRead = false
	wait.sends = sends
	if w.dueAt != 0 {
		w.missed(w.dueAt)
	}
}

// missed notes that the loop had reason to wake at a time.
func (w *stallWatch) missed(at int64) {
	wait := &w.longWait
	at = max(at, wait.from)
	if at >= wait.lateFrom || wait.to-at < w.minNs {
		return
	}
	wait.lateFrom, wait.reported = at, false
	w.noteFrozen(at, wait.to)
}

// noteFrozen remembers a stall if it was long enough for peers to give up.
func (w *stallWatch) noteFrozen(from, to int64) {
	if to-from >= ms(AbandonedMs) {
		w.frozenUntil = max(w.frozenUntil, to)
	}
}

// meterDue reports that beforeWait will take a few microseconds, which output had better not wait for.
func (w *stallWatch) meterDue() bool { return w.report != nil && w.activeNs >= meterEveryNs }

// beforeWait ends a turn. The loop then sleeps for at most timeout, or without a limit if that is below 0.
func (w *stallWatch) beforeWait(timeout int64) {
	now := Now()
	if w.meterDue() || (w.report != nil && (now-w.wokeAt >= w.minNs || !w.longWait.reported)) {
		used := w.meter.read()
		now = w.meter.last.at
		w.reportStalls(now, used)
	} else {
		w.turnsNs += now - w.wokeAt
		w.activeNs += now - w.wokeAt
	}
	w.noteFrozen(w.wokeAt, now)
	w.asleep = true
	w.sleptAt = now
	w.dueAt = 0
	if timeout >= 0 {
		w.dueAt = now + timeout
	}
}

// reportStalls reports the turn that ends now and the last long wait, if they were stalls.
func (w *stallWatch) reportStalls(now int64, used usage) {
	wait, turnNs := &w.longWait, now-w.wokeAt
	used.threadNs -= w.turnsNs + turnNs // which leaves what it did in the waits
	w.turnsNs, w.activeNs = 0, 0
	if !wait.usedIsRead { // a connection that is accepted later may yet show that it was a stall
		wait.used, wait.usedIsRead = used, true
	}
	if !wait.reported {
		wait.reported = true
		w.report(w.stall(wait.lateFrom, wait.to, wait.sends+w.receives, wait.used))
	}
	if turnNs >= w.minNs {
		used.threadNs += turnNs
		w.report(w.stall(w.wokeAt, now, w.sends+w.receives, used))
	}
}

// stall tells what the thread did from one time to another, by what it has used in a period around them.
func (w *stallWatch) stall(from, to, transfers int64, used usage) Stall {
	s, length := Stall{From: from, To: to}, to-from
	worked, runnable := min(max(used.threadNs, 0), length), min(used.runnableNs, length)
	asleep := length - worked - runnable
	if worked >= longWorkFactor*w.minNs { // that would have been a long stall on an idle machine too
		worked, runnable = worked+runnable, 0
	}
	switch {
	case worked >= max(runnable, asleep) && transfers*crowdedNsMax >= length:
		s.Kind = StallCrowded
	case worked >= max(runnable, asleep):
		s.Kind = StallWorking
	case runnable >= asleep:
		s.Kind = StallRunnable
	case used.pagedIn || used.othersNs-(used.periodNs-length) >= length/4: // they may have run in the rest of it
		s.Kind = StallBlocked
	default:
		s.Kind = StallStopped
	}
	return s
}

// limitSleep shortens a sleep (below 0: for ever) while a connection is watched.
func (w *stallWatch) limitSleep(d int64) int64 {
	if w.watched == 0 {
		return d
	}
	return limit(d, w.minNs)
}

// Watch says whether the peer waits for an answer that should come at once. Only then can the loop tell that the whole
// process has stalled while it slept, because it wakes every Options.StallNs.
func (c *Conn) Watch(on bool) {
	if c.watched == on || (on && c.ended) {
		return
	}
	c.watched = on
	if on {
		c.loop.stalls.watched++
	} else {
		c.loop.stalls.watched--
	}
}
