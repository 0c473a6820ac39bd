package eval

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"ayder/engine"
	"ayder/internal/record"
)

// Step is a step that is ready to be written.
type Step struct {
	engine.PipelineStep
	Rows []record.Record
	Size int // in a batch, at most, without the sections' headers

	Shares []Share // of Rows; nil: all go to the pipeline's own partition
}

// draft is the step that is being made.
type draft struct {
	arena        []byte // of the rows
	rows         []pipeRow
	emitted      int         // rows, with those that were dropped
	flushed      bool        // it has taken rows that were pending
	withheld     uint64      // rows that may have been parts
	needsKeys    bool        // the output is compacted
	deletes      *bool       // see passesTombstones; nil until it is needed
	unwritable   error       // why a row of the message at hand was dropped
	pushing      *pipeCursor // of the message at hand; nil: time makes the rows
	rowBytesLeft int         // bytes of rows that one message may still make
	rowsMax      int         // bytes of rows and dead letters at which the step is full

	letters      []record.Record
	lettersBytes int

	taken, takenBytes int // of messages
	takenWork         int // see query.Metered
	fitsUntil         int // see stillFits
	entry             journalEntry
}

// begin starts a step.
func (r *Executor) begin() {
	if cap(r.arena) > pipeArenaKept {
		r.arena = nil
	}
	r.refused = nil
	r.draft = draft{
		arena: r.arena[:0], rows: r.rows[:0], rowsMax: min(pipeRowsBytes, r.frameBytes()/8),
		entry: journalEntry{actions: r.entry.actions[:0]}, needsKeys: r.env.Engine.Compacted(r.pipe.Spec().Into),
	}
	for i := range r.sources {
		r.sources[i].held = false
		r.sources[i].forgetFree()
	}
}

// frameBytes is the space that a batch has for rows and state.
func (r *Executor) frameBytes() int {
	return r.env.StepBytesMax - engine.PipelinePagesMax*pipePageEncoded
}

// next makes a step, or returns nil if there is nothing to do now.
func (r *Executor) next() (*Step, error) {
	if r.pending() && r.found == nil {
		if err := r.flushWithTables(); err != nil || !r.flushed {
			return nil, err
		}
	}
	if r.saving != nil || r.flushed || r.found != nil {
		return r.finish()
	}
	if !r.preparing() {
		if err := r.scan(); err != nil {
			return nil, err
		}
	}
	if err := r.follow(); err != nil {
		return nil, err
	}
	r.upgrade()
	if why := r.mustLeave(); why != nil && r.unsavedSteps == 0 && !r.mustSave {
		return nil, why
	} else if why != nil { // its input may be deleted before it comes back
		r.mustSave = true
	}
	if r.saveDue() {
		r.saving = r.newSave()
		return r.finish()
	}
	if r.rebuildIsDue() {
		return nil, r.beginRebuild()
	}
	if ready, err := r.prepare(); !ready {
		return nil, err
	}
	if err := r.withTables(r.read); err != nil {
		return nil, err
	}
	return r.finish()
}

// prepare does a part of what comes between a scan and reading its messages, and reports whether that is all.
func (r *Executor) prepare() (ready bool, err error) {
	r.schemas = uint32(len(r.env.Engine.Schemas()))
	if ready, err = r.preview(); !ready {
		return false, err
	}
	return r.loadTables()
}

func (r *Executor) preparing() bool { return r.previewing || r.loading }

// mustLeave returns why the pipeline cannot stay in memory, or nil.
func (r *Executor) mustLeave() error {
	if r.pipe.Spec().Paused && !r.overdue() && !r.changed() { // it may be replaced while it is paused
		return ErrPaused
	}
	if r.MayRun != nil && !r.MayRun(r.pipe) {
		return ErrNoRights
	}
	if err := r.checkTables(); err != nil {
		return err
	}
	if !r.fits() {
		r.op.Shrink()
		r.dropPages()
	}
	return r.checkMemory()
}

// read takes messages and moves time, until the step is full or neither is possible.
func (r *Executor) read() error {
	r.waitsFor = timeWait{}
	if r.overdue() {
		return r.logAdvance(0, r.latest(0))
	}
	if r.update() {
		return nil
	}
	defer r.update()
	if err := r.queueUnread(); err != nil {
		return err
	}
	for r.canTakeMore() {
		if c := r.pick(); c != nil {
			if err := r.take(c); err != nil {
				return err
			}
		} else if moved, err := r.moveTime(); err != nil || !moved {
			return err
		}
	}
	return nil
}

// canTakeMore reports whether the step may go on.
func (r *Executor) canTakeMore() bool {
	return r.entry.count < pipeStepMessages && r.takenBytes < pipeStepBytes && len(r.rows) < pipeStepRows &&
		r.takenWork < pipeStepWork && !r.full() && r.stillFits() && (r.rebuild != nil || !r.rebuildIsDue()) &&
		(r.tables == nil || r.foundBytes() < r.pieceBytes()/2)
}

// full reports whether the step has all the rows that it may have.
func (r *Executor) full() bool {
	if r.recovery != nil {
		return r.recovery.rowsLeft <= 0
	}
	return r.rowsBytes()+r.lettersBytes >= r.rowsMax
}

// pending reports whether closed windows have rows that are in no step yet.
func (r *Executor) pending() bool { return r.flusher != nil && r.flusher.Pending() }

// overdue reports whether the watermark has passed rows that are in no step yet. A join gives those in portions.
func (r *Executor) overdue() bool {
	if r.windows == nil {
		return false
	}
	for i := range r.sources {
		if dueMs, due := r.windows.NextDue(i); !due || r.latest(i) == noTime || dueMs > r.latest(i) {
			return false
		}
	}
	return true
}

// take feeds the query the message of c, which is at the top of its heap, and advances.
func (r *Executor) take(c *pipeCursor) error {
	s, offset := &r.sources[c.source], c.head().offset
	if c.stray {
		if moved, err := r.catchUp(c); moved {
			return err
		}
	} else if r.beforeFirstRow(s.index, c.placeMs) < c.placeMs {
		return r.logAdvance(s.index, c.placeMs)
	}
	there, err := s.get(&c.mergeCursor, c.i, &r.message)
	if there && len(r.rows) > 0 && len(r.message.Key)+len(r.message.Value) > r.frameBytes()/4 {
		r.rowsMax = 0 // its row may need a whole batch, so the step ends here
		return nil
	}
	if there {
		err = r.feed(c, offset)
	}
	if err != nil {
		return err
	}
	r.noteTaken(c)
	r.readTo(c, offset+1)
	c.i++
	more, err := r.place(c)
	s.heap.moved(r.rank(c), more)
	if !more {
		r.noteDrained(c)
	}
	return err
}

// feed decides what to do with the message at hand, and does and counts it.
func (r *Executor) feed(c *pipeCursor, offset uint64) error {
	id, action := MessageID{c.source, c.topic, c.stream.Partition, offset}, actionRead
	switch {
	case slices.Contains(r.Skip, id):
		action = actionSkip
	case c.stray:
		action = actionStray
	}
	if r.rebuild == nil && (!c.stray || r.sources[c.source].previewed) {
		r.rewind(c)
	}
	r.entry.message(action, c, offset)
	// A message may have lacked a time only because its schema has come since. A replay would then find one.
	r.message.EventMs = c.times[c.i]
	r.message.Clocked = r.sources[c.source].clock != nil && (r.message.EventMs != noTime || r.schemas == 0)
	late, skipped, err := r.push(c, action)
	if err != nil {
		return &Failure{fmt.Sprintf("message at %s: %v", c.describe(offset), err), new(id)}
	}
	c.taken++
	r.taken++
	r.counts.Scanned++
	if late {
		r.counts.Late++
	} else if skipped {
		r.counts.Skipped++
	}
	return nil
}

// push gives the query the message at hand, in a step or its replay.
func (r *Executor) push(c *pipeCursor, action journalAction) (late, skipped bool, err error) {
	m := &r.message
	r.takenBytes += len(m.Key) + len(m.Value)
	r.unsavedBytes += max(len(m.Key)+len(m.Value), 1) // an empty one is replayed too
	r.rowBytesLeft, r.unwritable = pipeMessageRows, nil
	r.pushing = c
	rows, arena := len(r.rows), len(r.arena)
	emitted := r.emitted
	switch action {
	case actionSkip:
		r.pushing = nil
		r.noteSkipped(c, errSkippedByHand)
		return false, true, nil
	case actionStray:
		err = r.windows.PushStray(int(c.source), m, r.emit)
	default:
		err = r.op.Push(int(c.source), m, r.emit)
	}
	r.pushing = nil
	if r.metered != nil {
		r.takenWork += r.metered.TakeWork(int(c.source))
	}
	late, why := r.op.Dropped()
	if why == nil {
		why = r.unwritable
	}
	if why != nil && r.windows == nil { // a part of its rows would look like all
		r.rows, r.arena = r.rows[:rows], r.arena[:arena]
	}
	if c.compacted && err == nil && (why != nil || r.emitted == emitted) && !r.pending() {
		err = r.deleteStaleRow(c)
	}
	if late {
		r.addLetter(c, "late")
	} else if why != nil {
		r.noteSkipped(c, why)
	} else if m.Tombstone {
		r.watch.Tombstones++
	}
	return late, why != nil, err
}

var errSkippedByHand = errors.New("it was skipped, because it had failed the pipeline")

func (r *Executor) noteSkipped(c *pipeCursor, why error) {
	if first := &r.firstSkipped[c.source]; first.Reason == "" {
		first.Note(&r.message, why)
		if len(r.sources) > 2 { // they have no names such as left and right
			first.Topic = c.name
		}
	}
	if r.wantsLetters() {
		r.addLetter(c, why.Error())
	}
}

// flush adds pending rows.
func (r *Executor) flush() error {
	r.rowBytesLeft, r.flushed = math.MaxInt, true
	if err := r.flusher.Flush(r.emit); err != nil {
		return failPipe("%v", err)
	}
	return nil
}

// finish makes the step of what was done.
func (r *Executor) finish() (s *Step, err error) {
	if s = r.foundStep(); s != nil {
		return s, nil
	}
	s = &Step{}
	s.Pipeline, s.Number = r.pipe.ID(), r.steps
	s.Schemas = r.schemas
	s.Pages, s.Lost = r.takePages()
	if len(s.Pages) == 0 && r.entry.count == 0 && !r.flushed && r.saving == nil {
		return nil, nil
	}
	s.Lost += r.withheld
	r.addJournal(s)
	r.steps++
	r.lost += s.Lost
	r.usedBytes += len(r.arena)
	r.addRows(s)
	return s, nil
}

// takePages lists what was read since the last step, and counts the messages in it that were no longer there.
func (r *Executor) takePages() (pages []engine.PipelinePage, lost uint64) {
	if len(r.touched) > engine.PipelinePagesMax { // those that have only lost messages can wait for the next step
		slices.SortFunc(r.touched, func(a, b *pipeCursor) int { return cmp.Compare(b.taken, a.taken) })
	}
	n := min(len(r.touched), engine.PipelinePagesMax)
	for _, c := range r.touched[:n] {
		pages = append(pages, engine.PipelinePage{
			Source: c.source, Topic: c.topic, Partition: c.stream.Partition, From: c.from, To: c.read,
		})
		lost += min(c.read-c.from-c.taken, r.lostAmong(c, c.from, c.read))
		c.from, c.taken = c.read, 0
		c.slot = 0
	}
	r.touched = slices.Delete(r.touched, 0, n)
	slices.SortFunc(pages, func(a, b engine.PipelinePage) int {
		return cmp.Or(
			cmp.Compare(a.Source, b.Source), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return pages, lost
}
