package engine

import (
	"encoding/binary"

	"ayder/internal/record"
)

// trail is what the leader has seen of the first messages in a key's backlog: the offset and the date of each, in a few
// bytes. So the next of them gets its job without a search. A trail is not logged, and counts towards no limit.
//
// It leaves out none before its last. A key that has no job in the partition has nothing left on its trail.
type trail struct {
	steps       []byte // as varints, from each message to the next
	taken       uint32 // bytes of those
	leftBy      uint32 // the last scan that has had no space for a message, and so must leave the later ones
	first, last trailMark
}

// trailMark is a message on a trail. trail.first is the one from which the next step begins.
type trailMark struct{ offset, dateMs uint64 }

// trailUse is the memory that trails take.
type trailUse struct{ trails, stepBytes int64 }

// TrailBytes is the memory with which leaders find blocked messages, besides JobBytes. Any goroutine may ask.
func (e *Engine) TrailBytes() int64 { return e.trails.Load()*queueTrailBytes + e.trailStepBytes.Load() }

// trailShare is how many bytes of steps a trail may have. All of the server share a quarter of the memory for jobs.
func (e *Engine) trailShare() int {
	all := e.config.JobBytesMax / 4
	if e.trailStepBytes.Load() >= all {
		return queueTrailStepsMin
	}
	return int(max(all/max(e.trails.Load(), 1), queueTrailStepsMin))
}

func (t *trail) empty() bool { return t == nil || len(t.steps) == 0 }

// end is the offset from which a backlog has messages that t, which may be nil, does not know.
func (t *trail) end(backlog Range) uint64 {
	if t == nil {
		return backlog.First
	}
	return max(backlog.First, t.last.offset+1)
}

// trailOf returns nil if the key has none.
func (d *Dispatcher) trailOf(l *lane, key uint64) *trail { return d.scansOf(l.stream).trails[key] }

// extendTrail adds the key's next message. It returns false if there is no space, but never for an empty trail.
func (d *Dispatcher) extendTrail(l *lane, key, offset, dueMs uint64) bool {
	t, m := d.trailOf(l, key), trailMark{offset, d.dateOf(dueMs)}
	if t == nil {
		s := d.scansOf(l.stream)
		if s.trails == nil {
			s.trails = map[uint64]*trail{}
		}
		t = new(trail)
		s.trails[key] = t
		d.trailUse.trails++
	}
	if t.empty() {
		t.first, t.last = m, m
	}
	var space [2 * binary.MaxVarintLen64]byte
	step := binary.AppendVarint(binary.AppendUvarint(space[:0], m.offset-t.last.offset), int64(m.dateMs-t.last.dateMs))
	rest := t.steps[t.taken:]
	switch size := len(rest) + len(step); {
	case size > queueTrailStepsMax:
		return false
	case len(t.steps)+len(step) <= cap(t.steps):
	case size <= cap(t.steps):
		d.setSteps(t, append(t.steps[:0], rest...))
	default:
		grown := min(max(2*size, 16), d.engine().trailShare(), queueTrailStepsMax)
		if grown < size {
			return false
		}
		d.setSteps(t, append(make([]byte, 0, grown), rest...))
	}
	t.steps, t.last = append(t.steps, step...), m
	return true
}

func (d *Dispatcher) setSteps(t *trail, steps []byte) {
	d.trailUse.stepBytes += int64(cap(steps) - cap(t.steps))
	t.steps, t.taken = steps, 0
}

// followTrail takes the first message off a trail that is not empty.
func (d *Dispatcher) followTrail(t *trail) trailMark {
	offsets, n := binary.Uvarint(t.steps[t.taken:])
	ms, m := binary.Varint(t.steps[int(t.taken)+n:])
	t.first = trailMark{t.first.offset + offsets, t.first.dateMs + uint64(ms)}
	t.taken += uint32(n + m)
	if int(t.taken) == len(t.steps) {
		d.setSteps(t, nil)
	}
	return t.first
}

// forgetTrails follows a change that has ended the backlog of a key, or all of a partition.
func (d *Dispatcher) forgetTrails(stream record.Stream, key uint64) {
	s := d.scansOf(stream)
	forget := func(t *trail) {
		d.setSteps(t, nil)
		d.trailUse.trails--
	}
	if t := s.trails[key]; t != nil {
		forget(t)
		delete(s.trails, key)
	}
	if len(d.state.backlogs.ranges[stream]) == 0 {
		for _, t := range s.trails {
			forget(t)
		}
		*s = laneScans{delayed: s.delayed, looks: s.looks}
	}
}

// recallNext follows the end of a job. If that was its key's last in the partition, the next blocked message gets one,
// or the key lines up for a search. It makes at most one change.
func (d *Dispatcher) recallNext(l *lane, key uint64) {
	r, ok := d.state.backlog(l, key)
	if !ok || !d.isFree(l, key) {
		return
	}
	t, floor := d.trailOf(l, key), d.engine().floorOf(l.stream)
	for !t.empty() {
		if m := d.followTrail(t); m.offset >= floor && l.blocked.has(m.offset) { // else it is gone, or was cancelled
			d.recallMarked(QueueRef{l.stream, m.offset}, key, m.dateMs)
			return
		}
	}
	if l.blocked.next(max(t.end(r), floor)) >= r.Next {
		d.changeBacklog(l.stream, key, Range{})
	} else {
		d.awaitScan(l, key)
	}
}

// recallMarked gives a message its job without reading it. That takes the place of the one that has ended, so no limit
// applies.
func (d *Dispatcher) recallMarked(ref QueueRef, key, dateMs uint64) {
	d.countNewJob(SourceBlocked)
	d.change(queueChange{kind: changeWait, ref: ref, to: dateMs, key: key})
	d.joinKey(ref, key)
	d.enqueue(ref, d.state.job(ref), dateMs)
	d.recalls++
	if d.recalls%QueueRunMax == 0 {
		d.looksBeforeJobs = QueueRunMax
	}
}
