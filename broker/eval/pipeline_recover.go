package eval

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/codec"
	"ayder/query"
)

// recovery is how far an executor has come in making its state again: it loads the last save, or the state in the old
// format, and replays the steps since then. Messages that are no longer there are left out, and counted as lost.
type recovery struct {
	engine.PipelineProgress
	begun    bool
	oldSteps int // of Journal, that were replayed

	text []byte // of the definition that has made the state, if skimJournal has found it

	journal extent
	page    scanPage
	i       int  // in page: the next record
	loading bool // the save has further pieces

	slots    []replaySlot // of the step that is replayed
	rowsLeft int64        // that it has written, if more were pending
	letters  bool         // its dead letters are wanted
	found    []byte       // of the recordFound records since the last step
}

const adviceToDiscard = `replace the pipeline with "open_windows":"discard", unless it writes a live table: ` +
	"for that, create another pipeline into a new topic"

var errJournalDamaged = failPipe("its saved state is damaged or incomplete: " + adviceToDiscard)

// recoverSome does a step's worth of the recovery.
func (r *Executor) recoverSome() error {
	v := r.recovery
	err := r.recoverNext()
	if err == nil && r.op != nil && r.recovery != nil {
		err = r.checkMemory()
	}
	if errors.Is(err, problem.TierUnavailable) {
		return err
	}
	// A discard also covers a damaged segment, which waiting does not heal.
	if err != nil && v.begun && (r.discards() || (err == errJournalDamaged && r.remembersNothing())) {
		r.env.Logger.Warn("pipeline discards a state that it cannot load; its last dead letters may be missing",
			"pipeline", r.pipe.Spec().Name, "error", err)
		return r.recoverNothing()
	}
	return err
}

// discards reports whether the state in the log is of no further use.
func (r *Executor) discards() bool {
	return r.recovery != nil && r.discardsAfter(r.recovery.Summary.Revision)
}

// discardsAfter reports whether a later revision has given up the state. A repair says so when it has lost a
// replacement, but every definition of a live table can adopt its groups, and nothing could rebuild them.
func (r *Executor) discardsAfter(revision uint32) bool {
	if r.pipe.Spec().Discarded <= revision {
		return false
	}
	plan, err := ReadPlan(r.pipe.Spec().Text)
	return err != nil || !plan.Live()
}

// remembersNothing reports whether the pipeline's positions are all that it needs to go on.
func (r *Executor) remembersNothing() bool {
	plan, err := ReadPlan(r.pipe.Spec().Text)
	return err == nil && !plan.Remembers()
}

// needsNoJournal reports whether there is neither a state to load nor a step to replay. Damage to the journal then
// holds nothing up.
func (r *Executor) needsNoJournal() bool {
	unsaved := func(at engine.PipelinePosition) bool { return at.Saved != at.Offset }
	return r.remembersNothing() && r.savedRevision == r.pipe.Spec().Revision &&
		!slices.ContainsFunc(r.recovery.Positions, unsaved)
}

func (r *Executor) recoverNext() error {
	v := r.recovery
	switch {
	case !v.begun:
		return r.beginRecovery()
	case v.oldSteps < len(v.Journal):
		v.oldSteps++
		return r.replayOldStep(&v.Journal[v.oldSteps-1])
	case v.i < len(v.page.messages) || v.journal.next < v.journal.end:
		return r.replayRecords()
	case v.loading:
		return errJournalDamaged
	}
	return r.endRecovery()
}

func (r *Executor) beginRecovery() error {
	v, spec := r.recovery, r.pipe.Spec()
	var indexes []indexName
	if plan, err := ReadPlan(spec.Text); err == nil && !spec.Paused { // or it would load its state only to leave
		for _, s := range plan.Lookups() {
			topic, err := findTable(r.env.Engine, s.Topic)
			if err != nil {
				return err
			}
			name, _ := indexOf(topic, s.Keys)
			indexes = append(indexes, name)
		}
	}
	state, shared := int64(v.Summary.MemoryBytes), r.env.Tables.paidByPipelines(indexes)
	if !r.discards() && !r.claim.resize(max(state, r.WantedBytes-shared)) {
		return &MemoryShortage{max(state, r.WantedBytes), indexes != nil}
	}
	if err := r.followTopics(); err != nil {
		return err
	}
	r.counts = query.Counts{Scanned: v.Summary.Scanned, Skipped: v.Summary.Skipped, Late: v.Summary.Late}
	r.savedRevision = v.Summary.Revision
	v.begun, v.loading = true, v.HasSave
	v.journal = extent{stream: r.pipe.Journal(), next: v.JournalFirst, end: v.JournalNext}
	v.rowsLeft = math.MaxInt64
	switch {
	case v.Journaled && r.discards() && !r.skimJournal(): // it may be what does not fit
		return r.recoverNothing()
	case v.HasSave && r.needsNoJournal():
		d, err := r.compile(spec.Revision, spec.Text)
		r.use(d)
		r.skimJournal()
		v.journal.next, v.loading = v.journal.end, false
		return err
	case v.HasSave:
		return nil
	}
	d, err := r.compile(0, firstText(spec))
	if err != nil {
		return err
	}
	r.use(d)
	if v.Steps == 0 && r.windows != nil && d.grouped && r.startsAtLatest(0) {
		r.wholeFromMs = pastUnread
	}
	if len(v.State) > 0 {
		if err := r.op.Restore(v.State); err != nil {
			return failPipe("its state cannot be restored: %v; %s", err, adviceToDiscard)
		}
	}
	v.State = nil
	return nil
}

// skimJournal is for a state that is not loaded. It takes the journal's notes, and reports whether the last step has
// dead letters or pending rows, which only a replay can make again.
func (r *Executor) skimJournal() (unfinished bool) {
	v := r.recovery
	if v.JournalFirst == v.JournalNext {
		return false
	}
	for _, offset := range [...]uint64{v.JournalFirst, v.JournalNext - 1} { // the last may be a piece of the first
		var page scanPage
		var m query.Message
		at := extent{stream: r.pipe.Journal(), next: offset, end: offset + 1}
		if page.fill(r.reader, &at, 1, 1, func() error { return errJournalDamaged }) != nil || len(page.messages) == 0 {
			continue // a damaged journal is a reason to discard it
		}
		page.get(0, &m)
		d := codec.NewReader(m.Value)
		switch kind := d.Uint8(); kind &^ recordNoted {
		case recordSave:
			_, v.text = r.readSaveHead(&d, kind)
		case recordStep:
			flags, _ := r.readStepHead(&d, kind)
			unfinished = offset == v.JournalNext-1 && flags&(stepLetters|stepPending) != 0
		}
	}
	return unfinished
}

func firstText(spec *engine.PipelineSpec) []byte {
	if spec.Revision > 0 {
		return spec.FirstText
	}
	return spec.Text
}

// recoverNothing ends the recovery of a pipeline whose new definition discards the open windows.
func (r *Executor) recoverNothing() error {
	watermarkMs := r.watermarks()
	if r.recovery.Journaled {
		watermarkMs = r.summarizedWatermarks(&r.recovery.Summary)
		r.standInFor(r.recovery.text, watermarkMs)
	}
	r.recovery, r.lostInReplay = nil, 0
	return r.discard(watermarkMs)
}

// standInFor takes the definition that is discarded, without its state, to learn which rows it has written.
func (r *Executor) standInFor(text []byte, watermarkMs []int64) {
	if text == nil {
		text = firstText(r.pipe.Spec())
	}
	if d, err := r.compile(0, text); err == nil && d.windows != nil {
		d.windows.Upgrade()
		for i, ms := range watermarkMs {
			d.windows.StartAt(i, ms)
		}
		r.use(d)
	}
}

func (r *Executor) endRecovery() error {
	v := r.recovery
	if c, ok := r.op.(query.Counted); ok && !v.Journaled {
		r.counts = c.Counts()
	}
	for i := range r.sources {
		if r.paced != nil && r.sources[i].stamps == 0 && r.latest(i) == noTime {
			if err := r.peekStamps(&r.sources[i]); errors.Is(err, problem.TierUnavailable) {
				return err
			}
		}
	}
	// Without the lost messages, windows may still be open whose rows were written.
	for i := 0; r.lostInReplay > 0 && v.Journaled && r.windows != nil && i < len(r.pipe.Spec().Inputs); i++ {
		if ms := r.summarizedWatermarks(&v.Summary)[i]; ms > r.watermarks()[i] {
			v.rowsLeft = math.MaxInt64
			if err := r.replayAdvance(i, ms+r.windows.LatenessMs()); err != nil {
				return err
			}
		}
	}
	r.mustSave = r.lostInReplay > 0
	r.recovery = nil
	r.dropPages()
	return nil
}

// replayRecords goes on with the journal.
func (r *Executor) replayRecords() error {
	v := r.recovery
	if v.i == len(v.page.messages) {
		v.page.reset()
		v.i = 0
		first := v.journal.next
		missing := func() error { return errJournalDamaged }
		if err := v.page.fill(r.reader, &v.journal, scanPageMessages, scanPageBytes, missing); err != nil {
			return err
		}
		if v.journal.next-first != uint64(len(v.page.messages)) { // a repair has left a gap
			return errJournalDamaged
		}
	}
	for ; v.i < len(v.page.messages) && r.taken < pipeStepMessages && r.takenBytes < pipeStepBytes &&
		r.takenWork < pipeStepWork; v.i++ {
		var m query.Message
		v.page.get(v.i, &m)
		if err := r.replayRecord(m.Value, m.Offset); err != nil {
			return err
		}
	}
	return nil
}

func (r *Executor) replayRecord(value []byte, offset uint64) error {
	v, d := r.recovery, codec.NewReader(value)
	first := d.Uint8()
	switch kind := first &^ recordNoted; {
	case v.loading && kind == recordSave && offset == v.JournalFirst:
		return r.loadHead(&d, first)
	case v.loading && kind == recordPiece && r.op != nil:
		return r.load(d.Rest())
	case !v.loading && kind == recordStep:
		return r.replayStep(&d, first, offset == v.JournalNext-1)
	case !v.loading && kind == recordFound:
		v.found = append(v.found, d.Rest()...)
		return nil
	case !v.loading && (kind == recordSave || kind == recordPiece): // of a save that was interrupted
		return nil
	}
	return errJournalDamaged
}

// readSaveHead reads a recordSave up to its piece.
func (r *Executor) readSaveHead(d *codec.Reader, kind byte) (revision uint32, text []byte) {
	revision, text = uint32(d.Uvarint()), firstText(r.pipe.Spec())
	if revision > 0 {
		text = bytes.Clone(d.Prefixed())
	}
	r.readNotes(d, kind)
	return revision, text
}

func (r *Executor) loadHead(d *codec.Reader, kind byte) error {
	revision, text := r.readSaveHead(d, kind)
	if d.Failed() {
		return errJournalDamaged
	}
	compiled, err := r.compile(revision, text)
	if err != nil {
		return err
	}
	r.use(compiled)
	return r.load(d.Rest())
}

func (r *Executor) load(piece []byte) error {
	last, err := r.op.Load(piece)
	if err != nil {
		return failPipe("its state cannot be restored: %v; %s", err, adviceToDiscard)
	}
	r.recovery.loading = !last
	return nil
}

// replayMessages gives the query the next messages of a slot.
func (r *Executor) replayMessages(a journalAction, slot *replaySlot, count uint64) error {
	for end := slot.next + count; slot.next < end; slot.next++ {
		there, err := r.seek(slot.cursor, slot.next)
		if there {
			err = r.replayMessage(slot.cursor, a)
		} else {
			r.lostInReplay += r.lostAmong(slot.cursor, slot.next, slot.next+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Executor) replayMessage(c *pipeCursor, a journalAction) error {
	if err := r.dropPending(); err != nil {
		return err
	}
	r.taken++
	if _, _, err := r.push(c, a); err != nil {
		return failPipe("replaying the message at %s: %v; %s", c.describe(r.message.Offset), err, adviceToDiscard)
	}
	return nil
}

func (r *Executor) replayAdvance(source int, ms int64) error {
	if err := r.dropPending(); err != nil {
		return err
	}
	return r.advance(source, ms)
}

// dropPending finishes closing windows before the next action. A step has always done that, but a replay that lacks
// messages counts other rows.
func (r *Executor) dropPending() error {
	if r.pending() {
		r.recovery.rowsLeft = math.MaxInt64
	}
	return r.flushReplayed()
}

func (r *Executor) flushReplayed() error {
	if !r.pending() {
		return nil
	}
	if err := r.flusher.Flush(r.emit); err != nil {
		return failPipe("%v", err)
	}
	return nil
}

// seek makes the message at an offset the one at hand, and reports whether it is still there. It reads ahead, because
// a step may have taken a single message.
func (r *Executor) seek(c *pipeCursor, offset uint64) (there bool, err error) {
	for c != nil {
		s := &r.sources[c.source]
		for c.i < len(c.page.messages) && c.head().offset < offset {
			c.i++
		}
		if c.i < len(c.page.messages) {
			if c.head().offset > offset {
				return false, nil
			}
			return s.get(&c.mergeCursor, c.i, &r.message)
		}
		if len(c.page.messages) == 0 && c.next == c.read { // nothing was replayed of it yet
			c.next = offset
		}
		if c.next = max(c.next, offset); c.next >= c.end {
			break
		}
		c.page.reset()
		c.i = 0
		s.sizePages(r, len(s.cursors))
		c.page.large = s.large
		if err := r.fill(&c.page, c.extent, s.most, s.bytes); err != nil || len(c.page.messages) == 0 {
			return false, err
		}
	}
	return false, nil
}

// replayOldStep replays a step of the old format, which has only its pages. Its order is fixed: by the messages'
// timestamps, and for a join, the side that is behind first.
func (r *Executor) replayOldStep(step *engine.PipelineRead) error {
	r.schemas = step.Schemas
	var ends []uint64
	var cursors []*pipeCursor
	for _, page := range step.Pages {
		r.lostInReplay += page.To - page.From
		if c := r.sources[page.Source].find(0, page.Partition); c != nil {
			cursors, ends = append(cursors, c), append(ends, c.end)
			c.next, c.end = page.From, page.To
			c.saved = min(c.saved, page.From)
		}
	}
	if err := r.queue(cursors); err != nil {
		return err
	}
	for c := r.pickOld(); c != nil; c = r.pickOld() {
		if err := r.replayOldMessage(c); err != nil {
			return err
		}
	}
	for i, c := range cursors {
		c.mergeCursor = mergeCursor{extent: c.extent}
		c.next, c.end = c.read, ends[i]
	}
	r.unsavedSteps++
	return nil
}

func (r *Executor) pickOld() *pipeCursor {
	for i := range r.sources {
		if h := r.sources[(r.slowestSource()+i)%len(r.sources)].heap; len(h) > 0 {
			return h[0].of
		}
	}
	return nil
}

func (r *Executor) replayOldMessage(c *pipeCursor) error {
	s := &r.sources[c.source]
	there, err := s.get(&c.mergeCursor, c.i, &r.message)
	if there {
		r.lostInReplay--
		err = r.replayMessage(c, actionRead)
	}
	if err != nil {
		return err
	}
	c.i++
	more, err := r.place(c)
	s.heap.moved(c.rank(), more)
	return err
}
