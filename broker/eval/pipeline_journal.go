package eval

import (
	"encoding/binary"
	"math"

	"ayder/internal/codec"
)

// The first byte of a journal's records. docs/FORMAT.md specifies them.
const (
	recordStep  = 1 // what a step did
	recordSave  = 2 // the definition, and the first piece of the state
	recordPiece = 3 // a further piece
	recordFound = 4 // a piece of the rows that the next step has found in tables

	recordNoted = 0x10 // added to recordStep and recordSave if they have notes: see appendNotes
)

// The flags of a recordStep.
const (
	stepPending = 1 << iota // closed windows have more rows than the step
	stepLetters             // it has dead letters
	stepFound               // its lookups have found rows
)

// journalAction is one thing that a step did. It shares a varint with its source or slot.
type journalAction uint8

const (
	actionSlot    journalAction = iota // of a source: the next slot stands for a partition, from an offset on
	actionRead                         // of a slot: so many messages are given to the query
	actionStray                        // the same, but they do not move the watermark
	actionSkip                         // the same, but they are passed over
	actionAdvance                      // of a source: its time moves on without a message
	actionRewind                       // of a source: its time is taken back
	actionUpdate                       // so many changes of a live table are written

	actionBits = 3
)

// journalEntry encodes the actions of a step. Consecutive messages of one partition take one action.
type journalEntry struct {
	actions []byte
	count   int // of messages and times
	slots   int

	run       journalAction
	runSlot   int
	runLength uint64 // 0: there is no run
}

func (e *journalEntry) add(a journalAction, of int, args ...uint64) {
	e.actions = binary.AppendUvarint(e.actions, uint64(of)<<actionBits|uint64(a))
	for _, arg := range args {
		e.actions = binary.AppendUvarint(e.actions, arg)
	}
}

func (e *journalEntry) endRun() {
	if e.runLength > 0 {
		e.add(e.run, e.runSlot-1, e.runLength)
	}
	e.runLength = 0
}

// message notes what is done with a message. After deleted ones, its partition gets a new slot.
func (e *journalEntry) message(a journalAction, c *pipeCursor, offset uint64) {
	if c.slot == 0 || c.slotNext != offset {
		e.endRun()
		e.add(actionSlot, int(c.source), uint64(c.topic), uint64(c.stream.Partition), offset)
		e.slots++
		c.slot = e.slots
	}
	if a != e.run || c.slot != e.runSlot {
		e.endRun()
	}
	e.run, e.runSlot = a, c.slot
	e.runLength++
	e.count++
	c.slotNext = offset + 1
}

// time notes that a source's time is set.
func (e *journalEntry) time(a journalAction, source int, ms int64) {
	e.endRun()
	e.add(a, source)
	e.actions = binary.AppendVarint(e.actions, ms)
	e.count++
}

func (e *journalEntry) update(changes int) {
	e.endRun()
	e.add(actionUpdate, changes)
	e.count++
}

// stepRecord encodes the step that was just made.
func (r *Executor) stepRecord() []byte {
	flags := byte(0)
	if r.pending() {
		flags |= stepPending
	}
	if r.letters != nil {
		flags |= stepLetters
	}
	if r.found != nil {
		flags |= stepFound
	}
	r.entry.endRun()
	b := append(make([]byte, 0, pipeSaveHeadBytes+len(r.entry.actions)), recordStep, flags)
	b = binary.AppendUvarint(b, uint64(r.schemas))
	b = binary.AppendUvarint(b, uint64(r.emitted))
	b = r.appendNotes(b, false)
	if r.found != nil {
		b = r.appendFound(b)
	}
	return append(b, r.entry.actions...)
}

// readStepHead reads a recordStep up to the rows that it has found.
func (r *Executor) readStepHead(d *codec.Reader, kind byte) (flags byte, rows uint64) {
	flags = d.Uint8()
	r.schemas = uint32(d.Uvarint())
	rows = d.Uvarint()
	r.readNotes(d, kind)
	return flags, rows
}

// replayStep does again what a recordStep says, after its first byte.
func (r *Executor) replayStep(d *codec.Reader, kind byte, last bool) error {
	flags, rows := r.readStepHead(d, kind)
	r.replayFound(d, flags)
	r.recovery.rowsLeft = math.MaxInt64
	if flags&stepPending != 0 {
		r.recovery.rowsLeft = int64(rows)
	}
	r.recovery.letters = last && flags&stepLetters != 0 // no step follows another until its letters are written
	r.recovery.slots = r.recovery.slots[:0]
	err := r.flushReplayed()
	for err == nil && d.Len() > 0 && !d.Failed() {
		err = r.replayAction(d)
	}
	if err == nil && !d.Done() {
		return errJournalDamaged
	}
	r.unsavedSteps++
	return err
}

// replaySlot is where a step being replayed reads.
type replaySlot struct {
	cursor *pipeCursor // nil: the topic is gone
	next   uint64
}

func (r *Executor) replayAction(d *codec.Reader) error {
	head := d.Uvarint()
	a, of := journalAction(head%(1<<actionBits)), head>>actionBits
	slots, isSource := r.recovery.slots, of < uint64(len(r.pipe.Spec().Inputs))
	switch {
	case a == actionSlot && isSource:
		c := r.sources[of].find(uint32(d.Uvarint()), uint32(d.Uvarint()))
		r.recovery.slots = append(slots, replaySlot{c, d.Uvarint()})
	case (a == actionRead || a == actionSkip || (a == actionStray && r.windows != nil)) && of < uint64(len(slots)):
		return r.replayMessages(a, &slots[of], min(d.Uvarint(), pipeStepMessages))
	case a == actionAdvance && isSource && r.windows != nil:
		return r.replayAdvance(int(of), d.Varint())
	case a == actionRewind && isSource && r.windows != nil:
		r.windows.Rewind(int(of), d.Varint())
	case a == actionUpdate && r.updater != nil:
		return r.replayUpdate(of)
	default:
		d.Fail()
	}
	return nil
}
