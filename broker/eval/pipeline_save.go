package eval

import (
	"encoding/binary"
	"slices"
	"time"

	"ayder/engine"
	"ayder/netpoll"
)

// saver knows what a restart would have to replay, and so when to save the state.
type saver struct {
	unsavedSteps, unsavedBytes int
	lostInReplay               uint64 // counted with the next save: until then, each restart finds them again
	savedRevision              uint32

	mustSave bool  // before anything more is read
	saveAt   int64 // the latest time for the next save; 0: none
	forcedAt int64 // when a save was last due by saveAt
	savedAt  int64 // when the last save ended; 0: this executor has made none
	saving   *save // nil: none is in progress
}

// save is one that is being written.
type save struct {
	first uint64 // its offset in the journal
	head  []byte // nil once it is written
	next  func(dst []byte, bytes int) (piece []byte, last bool)
}

// stateBytes is about what a save would write. Without a state, that is no more than a step's record, so it is due
// after any message, and a restart needs none of them. A replaced definition is part of each save, and too long to log
// in every step.
func (r *Executor) stateBytes() int {
	n := 1
	if r.remembers {
		n = r.op.StateBytes() + pipeSaveHeadBytes
	}
	if r.revision > 0 {
		n += len(r.text)
	}
	return n
}

// saveDue reports whether the journal has grown as long as the state is large.
func (r *Executor) saveDue() bool {
	if r.saveAt != 0 && netpoll.Now() < r.saveAt {
		r.retry(r.saveAt)
	} else if r.saveAt != 0 {
		r.mustSave, r.forcedAt = true, netpoll.Now()
	}
	return r.mustSave || r.unsavedSteps >= pipeJournalSteps || (r.unsavedBytes >= r.stateBytes() && !r.putsSaveOff())
}

// putsSaveOff reports whether the last save of a large state is too recent for the next, and if so arranges to look
// again. Behind a backlog, saving would otherwise take as long as reading. A replay grows by no more than that pause.
func (r *Executor) putsSaveOff() bool {
	at := r.savedAt + int64(pipeSavePause)
	if r.savedAt == 0 || r.stateBytes() <= pipeStateLarge || netpoll.Now() >= at {
		return false
	}
	r.retry(at)
	return true
}

// saveSoon is for a journal that needs deleted or evicted messages. The log keeps deleted ones only if their step was
// applied first, which the executor cannot know, and a restart should not wait for the tier store. Retention deletes
// all the time, so a large state is saved for it only now and then.
func (r *Executor) saveSoon() {
	at, size := netpoll.Now(), r.stateBytes()
	if r.forcedAt != 0 && size > pipeStateSmall {
		at = r.forcedAt + int64(min(time.Duration(size)*pipeLostSavePause, pipeLostSavePauseMax))
	}
	if r.saveAt == 0 || at < r.saveAt {
		r.saveAt = at
	}
}

func (r *Executor) newSave() *save {
	head := binary.AppendUvarint([]byte{recordSave}, uint64(r.revision))
	if r.revision > 0 {
		head = append(binary.AppendUvarint(head, uint64(len(r.text))), r.text...)
	}
	return &save{first: r.journalNext, head: r.appendNotes(head, true), next: r.op.Save()}
}

// pieceBytes is how much of the state a step holds. Its commit delays the writes behind it.
func (r *Executor) pieceBytes() int {
	return min(pipePieceBytesMax, r.env.Memory.Share(8*pipePieceBytesMax), r.frameBytes()/4)
}

// savesAtOnce reports whether the state is small and due, and so goes into the step that was just made. It does not if
// a replay may have to make the step's dead letters again.
func (r *Executor) savesAtOnce() bool {
	return !r.pending() && r.letters == nil && r.stateBytes() <= r.pieceBytes() && r.rowsBytes() <= r.frameBytes()/2 &&
		r.saveDue()
}

// addJournal adds what a replay needs to s: what the step did, or a piece of the state.
func (r *Executor) addJournal(s *Step) {
	switch {
	case r.saving != nil:
		r.addPiece(s)
	case r.savesAtOnce():
		for r.saving = r.newSave(); r.saving != nil; {
			r.addPiece(s)
		}
	default:
		r.addRecord(s, r.stepRecord())
		r.unsavedSteps++
	}
	r.found, r.foundSent = nil, 0
	// The next leader stamps no message earlier than this, even if its clock is behind the windows that were closed.
	s.RecordsMs = r.clockMs
	s.Summary = r.summary()
}

// summary leaves out the memory of tables: a recovery reserves that much, and the next definition may have others.
func (r *Executor) summary() engine.PipelineSummary {
	return engine.PipelineSummary{
		Scanned: r.counts.Scanned, Skipped: r.counts.Skipped, Late: r.counts.Late,
		StateBytes: uint64(r.op.StateBytes()), MemoryBytes: uint64(r.memoryBytes()),
		WatermarkMs: summarizeWatermarks(r.watermarks()), Revision: r.savedRevision,
	}
}

// summarizeWatermarks keeps the lowest of the sources after the first, which is all that their rows depend on.
func summarizeWatermarks(ms []int64) [2]int64 {
	if len(ms) == 1 {
		return [2]int64{ms[0], noTime}
	}
	return [2]int64{ms[0], slices.Min(ms[1:])}
}

// summarizedWatermarks is the reverse.
func (r *Executor) summarizedWatermarks(s *engine.PipelineSummary) (ms []int64) {
	for i := range r.sources {
		ms = append(ms, s.WatermarkMs[min(i, 1)])
	}
	return ms
}

func (r *Executor) addPiece(s *Step) {
	value := r.saving.head
	r.saving.head = nil
	if value == nil {
		value = []byte{recordPiece}
	}
	value, last := r.saving.next(value, r.pieceBytes())
	r.addRecord(s, value)
	if last {
		s.Saved, s.SavedFrom = true, r.saving.first
		r.noteSaved(s)
	}
}

func (r *Executor) addRecord(s *Step, value []byte) {
	s.Records = append(s.Records, value)
	r.journalNext++
}

// noteSaved notes that no step up to s will be replayed.
func (r *Executor) noteSaved(s *Step) {
	s.Lost += r.lostInReplay
	r.saver = saver{savedRevision: r.revision, forcedAt: r.forcedAt, savedAt: netpoll.Now()}
	for i := range r.sources {
		for _, c := range r.sources[i].cursors {
			c.saved = c.read
		}
	}
}
