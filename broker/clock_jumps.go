package broker

import (
	"slices"
	"time"
)

const (
	jumpMsMin       = 10e3      // smaller changes of the clock are not noted
	jumpProbationMs = 15 * 60e3 // for which a jump must last before retention believes it
	jumpsMax        = 32
)

// ClockNotes are what a node has seen its clock do. They can only put off what a leader decides, and no state depends
// on them, so they are not replicated, and a node can do without them.
type ClockNotes struct {
	LeadMs uint64      `json:"lead_ms"` // of the log's time over the wall's
	Jumps  []ClockJump `json:"jumps"`   // oldest first
}

// ClockJump is a leap of the log's time. Either the clock was set forward, or the node has started after a pause.
type ClockJump struct {
	FirstMs  uint64 `json:"first_ms"` // from which on the same process had seen frames being written; 0: none
	FromMs   uint64 `json:"from_ms"`
	ToMs     uint64 `json:"to_ms"`
	UndoneMs uint64 `json:"undone_ms"` // by which the clock was set back later
}

// setsClock reports that the log had only been written by a clock that was never set.
func (j ClockJump) setsClock() bool { return j.FromMs < clockSetMsMin && j.ToMs >= clockSetMsMin }

// pause reports that the jump is, for all that is known, time that has passed. It matters only during its trial.
func (j ClockJump) pause() bool { return j.FirstMs == 0 && j.UndoneMs == 0 && !j.setsClock() }

// written moves the time of a frame past the jumps that have not made it older. For the frames of the same process no
// time has passed at all. For earlier ones the jump may be the time that the machine was off, once it has lasted for
// trialMs.
//
// A restart goes on from the last frame, and so takes back a jump that no frame has followed. The log's time may then
// be short of that jump's end, or leap over the same span again, which counts once.
func (n *ClockNotes) written(frameMs, nowMs, trialMs uint64) uint64 {
	ms := frameMs
	for _, j := range n.Jumps {
		if frameMs > j.FromMs || nowMs < j.ToMs {
			continue
		}
		ms = max(ms, min(ms, j.FromMs)+j.skippedMs(frameMs, ms, nowMs, trialMs))
	}
	return ms
}

// skippedMs is how much of the jump has not passed for a frame, whose time the earlier jumps have moved to movedMs.
func (j ClockJump) skippedMs(frameMs, movedMs, nowMs, trialMs uint64) uint64 {
	sameProcess := j.FirstMs != 0 && frameMs >= j.FirstMs
	if sameProcess || (j.setsClock() && movedMs < clockSetMsMin) || nowMs < j.ToMs+trialMs {
		return j.ToMs - j.FromMs
	}
	return j.UndoneMs
}

// written is the time from which retention counts the age of a frame.
func (c *logClock) written(frameMs, nowMs uint64) uint64 {
	return c.notes.Load().written(frameMs, nowMs, jumpProbationMs)
}

// recordJump reports that it has noted more than a pause. It is called under mu.
func (c *logClock) recordJump(fromMs, toMs uint64) (lasting bool) {
	n, firstMs := *c.notes.Load(), c.firstMs.Load()
	if toMs < fromMs+jumpMsMin || fromMs == 0 { // another loop was faster, or the log is empty
		return false
	}
	if firstMs != 0 {
		c.logger.Warn("the clock was set forward: keys, leases and streams that were to expire meanwhile do so now",
			"by", time.Duration(toMs-fromMs)*time.Millisecond)
	}
	n.Jumps = slices.DeleteFunc(slices.Clone(n.Jumps), func(j ClockJump) bool {
		return j.pause() && fromMs >= j.ToMs+jumpProbationMs
	})
	if len(n.Jumps) >= jumpsMax { // one that set the clock or was undone may protect a whole archive
		i := slices.IndexFunc(n.Jumps, ClockJump.pause)
		if i < 0 {
			i = max(slices.IndexFunc(n.Jumps, func(j ClockJump) bool { return j.UndoneMs == 0 && !j.setsClock() }), 0)
		}
		n.Jumps = slices.Delete(n.Jumps, i, i+1)
	}
	n.Jumps = append(n.Jumps, ClockJump{FirstMs: firstMs, FromMs: fromMs, ToMs: toMs})
	c.notes.Store(&n)
	return !n.Jumps[len(n.Jumps)-1].pause()
}

// save is called under mu. If it fails, the next call tries again; the log reports a disk that is full or broken.
func (c *logClock) save() {
	if n := c.notes.Load(); n != c.saved && c.saveNotes != nil && c.saveNotes(n) == nil {
		c.saved = n
	}
}

// updateLead notes a new lead. A clock that has never been set says nothing about the jumps before.
func (c *logClock) updateLead() {
	nowMs, leadMs := c.nowAndLead()
	was := c.notes.Load()
	if nowMs-leadMs < clockSetMsMin || max(leadMs, was.LeadMs)-min(leadMs, was.LeadMs) < jumpMsMin {
		return
	}
	n := ClockNotes{LeadMs: leadMs, Jumps: slices.Clone(was.Jumps)}
	backMs := leadMs - min(leadMs, was.LeadMs)
	for i := len(n.Jumps) - 1; i >= 0 && backMs >= jumpMsMin; i-- {
		j := &n.Jumps[i]
		undone := min(backMs, j.ToMs-j.FromMs-j.UndoneMs)
		j.UndoneMs, backMs = j.UndoneMs+undone, backMs-undone
	}
	if backMs >= jumpProbationMs { // it has gone back further than it ever jumped, so it is wrong now
		n.Jumps = was.Jumps
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notes.CompareAndSwap(was, &n)
}

// SaveClockNotes calls Options.KeepClockNotes if the notes have changed.
func (b *Broker) SaveClockNotes() {
	b.clock.updateLead()
	b.clock.mu.Lock()
	defer b.clock.mu.Unlock()
	b.clock.save()
}
