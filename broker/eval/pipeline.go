package eval

import (
	"errors"
	"fmt"
	"math"
	"runtime/debug"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/query"
	"ayder/query/schema"
)

// Executor is a pipeline's query, state and read position. It works in bounded steps, and belongs to a worker during a
// step and to the loop otherwise.
//
// After a restart it restores its state and replays the steps since then. A replay knows only their pages, and takes
// the messages in a fixed order: by their time in the log, and for a join, the side that is behind first. That order is
// part of the format. A new step may choose a better one (see pipeSource); if a replay would then give a different
// result, the step logs its state and is never replayed.
type Executor struct {
	env     *Env
	pipe    *engine.Pipeline
	op      query.Operator
	paced   query.Paced    // of a join
	windows query.Windowed // nil: event time does not matter
	flusher query.Flusher  // of a query
	headers bool           // its filter reads them

	schemas         uint32                  // how many its formats may know
	from            engine.PipelineProgress // where it was taken up
	replayed        int                     // steps of from.Journal that were read again
	replaying       bool                    // one of them is
	steps           uint64
	stepsSinceState int // steps since it said what it remembers
	stateBytes      int // bytes of that
	lost            uint64

	mustSave                 bool   // the step cannot be replayed
	pauseUntil               int64  // no step is made before, so that a large state is not logged all the time
	retryAt                  int64  // when to try again without new messages; 0: there is no need
	logMs                    uint64 // the log's time
	visibleBeforeMs, clockMs uint64 // messages stamped between these may have older ones still to come

	usedBytes    int   // of the messages read and the rows made since the last release
	releaseAfter int64 // the earliest time for the next

	reader  Reader // of the worker that has the executor
	sources [engine.PipelineInputsMax]pipeSource
	message query.Message

	arena        []byte // the rows being made
	rows         []pipeRow
	rowBytesLeft int // bytes of rows that one message may still make
	rowsMax      int // bytes of rows at which the step is full
}

// pipeRow is a row in the arena: its key, then its value.
type pipeRow struct {
	key, value, end int
	timeMs          uint64
	hasKey          bool
}

// Step is a step that is ready to be written.
type Step struct {
	engine.PipelineStep
	Rows  []record.Record
	Size  int  // in a batch, at most, without the sections' headers
	Piece bool // it has only some of the rows that one message made
}

// pipeFailure is why a pipeline cannot go on, whoever runs it.
type pipeFailure struct{ reason string }

func (e *pipeFailure) Error() string { return e.reason }

func failPipe(format string, args ...any) error { return &pipeFailure{fmt.Sprintf(format, args...)} }

// NewExecutor takes a pipeline up where it has come to.
func NewExecutor(env *Env, p *engine.Pipeline, from engine.PipelineProgress) *Executor {
	return &Executor{env: env, pipe: p, from: from}
}

// Result is what came of a piece of work.
type Result struct {
	Step    *Step // nil: there is nothing to write
	More    bool  // there is more to do at once
	RetryAt int64 // when to try again even without new messages; 0: there is no need
	Err     error
}

// Work does the next piece of work and gives the executor back by calling done. Then the worker rests for producers,
// less than for a query, because a pipeline must keep up with them.
func (r *Executor) Work(w *Worker, done func(Result)) {
	env := r.env
	began := netpoll.Now()
	produced := r.env.Produced()
	step, more, err := r.work(w)
	done(Result{step, more, r.retryAt, err})
	env.pauseForProducers(pipePauseFactor*(netpoll.Now()-began), produced)
}

// work does the next piece of work: replaying a step of the journal, or a new step. more reports that there is more to
// do immediately. A bug fails the pipeline, not the process.
func (r *Executor) work(w *Worker) (step *Step, more bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			r.env.Logger.Error("bug: a pipeline failed",
				"pipeline", r.pipe.Spec().Name, "panic", p, "stack", string(debug.Stack()))
			step = nil
			more = false
			err = failPipe("it hit a server bug; see the server's log")
		}
	}()
	r.reader = w.readers[0]
	if r.op == nil {
		if err := r.build(); err != nil {
			return nil, false, err
		}
	}
	if r.replayed < len(r.from.Journal) {
		err := r.replay(&r.from.Journal[r.replayed])
		r.replayed++
		return nil, true, err
	}
	if step, err = r.next(); step == nil && err == nil && r.retryAt == 0 {
		r.release()
	}
	return step, step != nil, err
}

// build makes the query and restores what it remembers.
func (r *Executor) build() error {
	p, err := ReadPlan(r.pipe.Spec().Text)
	if err != nil {
		return failPipe("its definition can no longer be read: %v", err)
	}
	r.schemas = 1<<32 - 1
	op, err := p.operator(r.schema)
	if err != nil {
		return failPipe("it no longer compiles: %v", err)
	}
	query.LimitOpen(op, max(r.env.Memory.Share(query.OpenBytesMax), pipeOpenBytesMin))
	if len(r.from.State) > 0 {
		if err := op.Restore(r.from.State); err != nil {
			return failPipe("its state cannot be restored: %v", err)
		}
	}
	r.steps = r.from.Steps
	r.stateBytes = len(r.from.State)
	r.from.State = nil
	r.stepsSinceState = len(r.from.Journal)
	r.headers = p.query != nil && p.query.Filter.ReadsHeaders()
	for i := range r.pipe.Spec().Inputs {
		s := &r.sources[i]
		s.index = i
		s.cursors = make(map[uint32]*pipeCursor)
		s.fill = r.fill
	}
	r.setOperator(op)
	return nil
}

func (r *Executor) setOperator(op query.Operator) {
	r.op = op
	if len(r.pipe.Spec().Inputs) > 1 {
		r.paced, _ = op.(query.Paced)
	}
	r.windows = query.AsWindowed(op)
	if r.flusher, _ = op.(query.Flusher); r.flusher != nil {
		r.flusher.PauseWhen(r.full)
	}
	for i := range r.pipe.Spec().Inputs {
		if r.windows != nil {
			r.sources[i].clock = r.windows.Clock(i)
		}
	}
}

// schema finds a schema among those that were registered when the step's messages were read.
func (r *Executor) schema(id uint32) (schema.Schema, bool) {
	if id > r.schemas {
		return schema.Schema{}, false
	}
	return r.env.schemaByID(id)
}

// replay has the query read the messages of a step again.
func (r *Executor) replay(step *engine.PipelineRead) error {
	r.schemas, r.replaying = step.Schemas, true
	defer func() { r.replaying = false }()
	r.begin()
	var cursors []*pipeCursor
	for _, page := range step.Pages {
		c := r.cursor(page.Source, page.Partition)
		c.next = page.From
		c.end = page.To
		c.saved = min(c.saved, page.From)
		r.lost += page.To - page.From
		cursors = append(cursors, c)
	}
	if err := r.queueCursors(cursors); err != nil {
		return err
	}
	for c := r.pick(); c != nil; c = r.pick() {
		there, err := r.take(c)
		if err != nil {
			return err
		}
		if there {
			r.lost--
		}
		r.arena, r.rows = r.arena[:0], r.rows[:0] // written already
	}
	for _, c := range cursors {
		c.mergeCursor = mergeCursor{extent: c.extent}
		c.read, c.next = c.end, c.end
	}
	return nil
}

// next builds a step from unread messages, or returns nil if none can be taken now.
func (r *Executor) next() (*Step, error) {
	r.schemas = uint32(len(r.env.Engine.Schemas()))
	r.begin()
	if r.pending() {
		return r.finish(nil, 0)
	}
	if netpoll.Now() < r.pauseUntil {
		r.retryAt = r.pauseUntil
		return nil, nil
	}
	r.visibleBeforeMs = r.env.VisibleBeforeMs()
	cursors, err := r.unread()
	if err != nil {
		return nil, err
	}
	r.clockMs, r.logMs = r.env.Stamp(), r.env.Now()
	if err := r.queueCursors(cursors); err != nil {
		return nil, err
	}
	taken, size := 0, 0
	for r.canTakeMore(taken, size) {
		c := r.pick()
		if c == nil {
			if r.mustSave && taken > 0 && r.stateBytes > pipeStateSmall {
				r.pauseUntil = netpoll.Now() + int64(pipeStateEvery)
			}
			break
		}
		there, err := r.take(c)
		if err != nil {
			return nil, err
		}
		if there {
			taken++
			size += len(r.message.Key) + len(r.message.Value)
		}
	}
	return r.finish(cursors, taken)
}

// canTakeMore reports whether the step may take another message. One that logs a large state takes more, to be worth
// it.
func (r *Executor) canTakeMore(taken, size int) bool {
	n := 1
	if r.mustSave {
		n += r.stateBytes / pipeStatePerStep
	}
	return taken < n*pipeStepMessages && size < n*pipeStepBytes && len(r.rows) < pipeStepRows && !r.full()
}

// full reports whether the step has all the rows that it may have.
func (r *Executor) full() bool {
	return !r.replaying && len(r.arena)+len(r.rows)*record.RecordHeaderBytes >= r.rowsMax
}

// pending reports whether closed windows have rows that are in no step yet.
func (r *Executor) pending() bool { return r.flusher != nil && r.flusher.Pending() }

// frameBytes is the space that a batch has for rows and state.
func (r *Executor) frameBytes() int {
	return r.env.StepBytesMax - engine.PipelinePagesMax*pipePageEncoded
}

// begin starts a step.
func (r *Executor) begin() {
	if cap(r.arena) > pipeArenaKept {
		r.arena = nil
	}
	r.arena = r.arena[:0]
	r.rows = r.rows[:0]
	r.rowsMax = min(pipeRowsBytes, r.frameBytes()/8)
	r.mustSave, r.retryAt = false, 0
	for i := range r.sources {
		r.sources[i].pipeStepState = pipeStepState{freeMs: math.MinInt64}
	}
}

// cursor is that of an input partition.
func (r *Executor) cursor(source uint8, partition uint32) *pipeCursor {
	c := r.sources[source].cursors[partition]
	if c == nil {
		at := r.pipe.Position(&r.from, source, 0, partition)
		stream := record.Stream{Topic: r.pipe.Spec().Inputs[source].Topic, Partition: partition}
		c = &pipeCursor{source: source, read: at, saved: at, latestMs: noTime}
		c.extent = &extent{stream: stream, first: at, next: at, headers: r.headers}
		r.sources[source].cursors[partition] = c
	}
	return c
}

// unread returns the cursors that have something to read, by source and partition.
func (r *Executor) unread() (cursors []*pipeCursor, err error) {
	for source := range r.pipe.Spec().Inputs {
		streams := Streams(r.env.Engine, &r.pipe.Spec().Inputs[source])
		if len(streams) == 0 {
			return nil, failPipe("an input topic was deleted")
		}
		for _, s := range streams {
			at := r.env.Engine.Partition(s)
			if at == nil {
				return nil, failPipe("an input topic was deleted")
			}
			c, st := r.cursor(uint8(source), s.Partition), at.Stats()
			if st.Next > c.end {
				c.end = st.Next
				r.noteGrowth(c)
			}
			if c.saved < min(c.read, st.Floor) { // the journal keeps deleted messages on the disk
				r.mustSave = true
			}
			c.from = c.read
			if c.read < c.end {
				cursors = append(cursors, c)
			}
		}
	}
	return cursors, nil
}

// queueCursors shares the memory among cursors, and puts those that have a message into their heaps.
func (r *Executor) queueCursors(cursors []*pipeCursor) error {
	n := len(cursors)
	for _, c := range cursors {
		s := &r.sources[c.source]
		s.most, s.bytes = max(mergePageMessages, scanPageMessages/n), max(pipePageBytesMin, scanPageBytes/n)
		c.page.large = max(s.bytes, r.env.Memory.Share(pipeHeldBytes)/n)
		there, err := r.place(c)
		if err != nil {
			return err
		}
		if there {
			s.heap.push(c.rank(), c)
		}
	}
	return nil
}

// take feeds the query the message of c, which is at the top of its heap, and advances. It returns false if the message
// has since been deleted.
func (r *Executor) take(c *pipeCursor) (there bool, err error) {
	s := &r.sources[c.source]
	if there, err = s.get(&c.mergeCursor, c.i, &r.message); there {
		err = r.push(c)
	}
	if err != nil {
		return false, err
	}
	r.noteTaken(c)
	c.read = c.head().offset + 1
	c.i++
	more, err := r.place(c)
	s.heap.moved(c.rank(), more)
	if !more {
		s.freeMs = math.MinInt64 // it may hold the others back now
	}
	return there, err
}

// push gives the query the message at hand.
func (r *Executor) push(c *pipeCursor) (err error) {
	m := &r.message
	r.rewind(c)
	r.rowBytesLeft = pipeMessageRows
	if c.stray {
		err = r.windows.PushStray(int(c.source), m, r.emit)
	} else {
		err = r.op.Push(int(c.source), m, r.emit)
	}
	if err != nil {
		return failPipe("message at offset %d of partition %d: %v", m.Offset, m.Partition, err)
	}
	if r.rowBytesLeft < 0 {
		return failPipe("message at offset %d of partition %d produces more than %d bytes of rows",
			m.Offset, m.Partition, pipeMessageRows)
	}
	return nil
}

// flush adds as many pending rows as fit in a batch next to the state, which can only shrink as a result.
func (r *Executor) flush() error {
	space := r.frameBytes() - min(len(r.op.AppendState(nil)), engine.PipelineStateMax)
	r.rowsMax = max(1, space-space/8) // the last row goes beyond it
	r.rowBytesLeft, r.mustSave = math.MaxInt, true
	if err := r.flusher.Flush(r.emit); err != nil {
		return failPipe("%v", err)
	}
	return nil
}

// emit takes a row.
func (r *Executor) emit(row query.Row) {
	r.rowBytesLeft -= len(row.Key) + len(row.JSON) + record.RecordHeaderBytes
	if r.rowBytesLeft < 0 {
		return
	}
	at := pipeRow{key: len(r.arena), timeMs: row.TimeMs}
	if at.hasKey = row.Key != nil && len(row.Key) <= record.KeyBytesMax; at.hasKey {
		r.arena = append(r.arena, row.Key...)
	}
	at.value = len(r.arena)
	r.arena = append(r.arena, row.JSON...)
	at.end = len(r.arena)
	r.rows = append(r.rows, at)
}

// fill adds a partition's next messages to a page, if there are any. Deleted messages are skipped.
func (r *Executor) fill(p *scanPage, at *extent, most, bytes int) error {
	if !r.replaying { // what was read once may be read again for as long as it is there, floor or not
		at.next = min(max(at.next, r.floor(at)), at.end)
	}
	before := p.size()
	err := p.fill(r.reader, at, most, bytes, func() error { return r.skipDeleted(at) })
	r.usedBytes += p.size() - before
	return err
}

// skipDeleted skips ahead to the first retained message if the next ones have been deleted.
func (r *Executor) skipDeleted(c *extent) error {
	if r.env.Engine.TopicByID(c.stream.Topic) == nil {
		return failPipe("an input topic was deleted")
	}
	floor := r.floor(c)
	if floor <= c.next {
		return problem.Damaged.With("the message at offset %d of partition %d is missing", c.next, c.stream.Partition)
	}
	c.next = min(floor, c.end)
	return nil
}

// floor is the first offset that the partition keeps.
func (r *Executor) floor(c *extent) uint64 {
	if p := r.env.Engine.Partition(c.stream); p != nil {
		return p.Stats().Floor
	}
	return 0
}

// finish makes the step of what was taken.
func (r *Executor) finish(cursors []*pipeCursor, taken int) (*Step, error) {
	s := &Step{}
	s.Pipeline = r.pipe.ID()
	s.Number = r.steps
	s.Schemas = r.schemas
	span := uint64(0)
	for _, c := range cursors {
		if c.read > c.from {
			s.Pages = append(s.Pages, engine.PipelinePage{
				Source: c.source, Partition: c.stream.Partition, From: c.from, To: c.read,
			})
			span += c.read - c.from
		}
	}
	if r.pending() {
		if err := r.flush(); err != nil {
			return nil, err
		}
		s.Piece = r.pending() || len(s.Pages) == 0
	} else if len(s.Pages) == 0 {
		return nil, nil
	}
	s.Lost = r.lost + span - uint64(taken)
	r.lost = 0
	// A step that lost messages is not replayed, because they would be counted again each time.
	r.stepsSinceState++
	if r.mustSave || r.stateBytes <= pipeStateSmall || r.stepsSinceState > engine.PipelineJournalMax || s.Lost > 0 {
		s.HasState, s.State = true, r.op.AppendState(nil)
		if len(s.State) > engine.PipelineStateMax {
			return nil, failPipe("state too large: %d bytes, the limit is %d",
				len(s.State), engine.PipelineStateMax)
		}
		r.stepsSinceState, r.stateBytes = 0, len(s.State)
		for i := range r.sources {
			for _, c := range r.sources[i].cursors {
				c.saved = c.read
			}
		}
	}
	r.steps++
	r.usedBytes += len(r.arena)
	s.take(r)
	return s, nil
}

// take copies the rows, because the arena is used again while they are written.
func (s *Step) take(r *Executor) {
	arena := append([]byte(nil), r.arena...)
	s.Rows = make([]record.Record, len(r.rows))
	for i, row := range r.rows {
		s.Rows[i] = record.Record{
			TimeMs: row.timeMs, HasKey: row.hasKey, Key: arena[row.key:row.value:row.value],
			Value: arena[row.value:row.end:row.end],
		}
	}
	s.Size = len(arena) + len(s.Rows)*record.RecordHeaderBytes + len(s.State) + len(s.Pages)*pipePageEncoded
}

// Shrink drops the buffers that are cheap to make again, for a pipeline that has nothing to read.
func (r *Executor) Shrink() {
	r.arena, r.rows = nil, nil
	r.message = query.Message{}
	for i := range r.sources {
		s := &r.sources[i]
		s.oversized, s.peeked = scanPage{}, query.Message{}
		for _, c := range s.cursors {
			if c.i >= len(c.page.messages) {
				c.mergeCursor = mergeCursor{extent: c.extent}
			}
		}
	}
}

// release gives back all memory but the query's state, or sets retryAt if it has done so lately. The operator's
// decoders point into the last page, and its tables are as large as they ever were, so it is replaced as in a restart.
// That copies the state, which is worth it only after as many bytes of messages and rows.
func (r *Executor) release() {
	if r.usedBytes <= max(pipeIdleBytes, r.stateBytes) {
		return
	}
	now := netpoll.Now()
	if now < r.releaseAfter {
		r.retryAt = r.releaseAfter
		return
	}
	r.usedBytes, r.releaseAfter = 0, now+int64(pipeReleaseEvery)
	for i := range r.sources {
		for _, c := range r.sources[i].cursors {
			c.i, c.next = len(c.page.messages), c.read // what waits for a join's other side is read again
		}
	}
	r.Shrink()
	op, err := r.op.Renewed()
	if err != nil {
		r.env.Logger.Error("bug: a pipeline cannot restore its state", "pipeline", r.pipe.Spec().Name, "error", err)
		return
	}
	r.setOperator(op)
}

// Counts is what became of the messages that a pipeline has read.
type Counts struct {
	query.Counts
	FirstSkipped [engine.PipelineInputsMax]query.Skip
	Unusable     [engine.PipelineInputsMax]map[string]int
}

// Counts returns the counts of the messages given to the query, including those before a restart, or false if they are
// not known yet.
func (r *Executor) Counts() (Counts, bool) {
	if c, ok := r.op.(query.Counted); ok {
		return Counts{c.Counts(), c.FirstSkipped(), c.Unusable()}, true
	}
	return Counts{}, false
}

// IsFinal reports whether an error stops a pipeline permanently rather than temporarily.
func IsFinal(err error) bool {
	var f *pipeFailure
	return errors.As(err, &f)
}
