package eval

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"ayder/engine"
	"ayder/netpoll"
	"ayder/query"
)

// Executor is a pipeline's query, state and read positions. It works in bounded pieces, and belongs to a worker during
// one and to the loop otherwise. Decision 0016 describes its steps and its journal.
//
// It first recovers the state (pipeline_recover.go). Each step then looks for new messages (pipeline_inputs.go), takes
// them in order (pipeline_order.go) or lets time pass (pipeline_time.go), and notes what it did (pipeline_journal.go).
// Before it takes any, it brings the tables of its lookups up to date (pipeline_tables.go), and looks through the rows
// of other pipelines (pipeline_chain.go). The changes of a live table are written in their own time (pipeline_live.go).
type Executor struct {
	// MayRun is asked after each look for new messages, so none that came after a revocation is read. It may be nil.
	MayRun func(*engine.Pipeline) bool

	env  *Env
	pipe *engine.Pipeline
	definition
	Restart

	recovery  *recovery // nil: the state is complete
	rebuild   *rebuild  // nil: none is in progress
	startedAt int64
	claim     memoryClaim
	buffers   memoryClaim // see pipeline_buffers.go

	steps        uint64
	journalNext  uint64
	counts       query.Counts
	lost         uint64 // messages, with those of all earlier steps
	firstSkipped []query.Skip
	wholeFromMs  int64 // the event time from which on the state has all messages; noTime: all of them
	writtenMs    int64 // before which a join with another interval has written the rows that come with the watermark
	saver

	watch query.InputWatch // of this revision

	inputs
	draft
	tableWork
	schemaView
	resting      bool  // it has not looked for new messages, because of scanAfter
	retryAt      int64 // when to try again without new messages; 0: there is no need
	updateAfter  int64 // the earliest time to write a live table's changes
	waitsFor     timeWait
	usedBytes    int   // of the messages read, the rows made and the state freed since the last release
	releaseAfter int64 // the earliest time for the next
	droppedBytes int   // of pages that were released, and that decoders may still point into

	reader  *pipeReader
	message query.Message
	emit    func(query.Row) // takeRow, bound once: each method value that an operator gets is an allocation
}

// Restart is what an executor learns from the one before it on this node.
type Restart struct {
	Skip        []MessageID // to pass over
	WantedBytes int64       // of memory to reserve before it loads the state, with the indexes of its tables
}

// MessageID names a message of a pipeline's input.
type MessageID struct {
	source           uint8
	topic, partition uint32
	offset           uint64
}

// definition is one revision of a pipeline, compiled.
type definition struct {
	revision    uint32
	text        []byte
	op          query.Operator
	paced       query.Paced    // if event time matters, and there are several sources
	windows     query.Windowed // nil: event time does not matter
	flusher     query.Flusher  // of a query
	metered     query.Metered  // of a statement
	updater     query.Updater  // of a live table
	tables      []pipeTable
	times       query.TimeOptions
	schemaBytes int
	remembers   bool
	keepsKeys   bool // see Plan.KeepsKeys
	grouped     bool // it has windows
	over        bool // it has a function with OVER
	headers     bool // it reads them
	sql         bool
	keysByValue bool // see query.Program.KeysByValue
	pinned      bool // see Plan.NamesPartition
}

// mapsMessages reports whether each row is made of the message at hand alone.
func (d *definition) mapsMessages() bool { return d.windows == nil && d.updater == nil }

// Failure is why a pipeline cannot go on, whoever runs it.
type Failure struct {
	Reason  string
	Message *MessageID // that has caused it, if one has
}

// Error returns the reason.
func (e *Failure) Error() string { return e.Reason }

func failPipe(format string, args ...any) error {
	return &Failure{Reason: fmt.Sprintf(format, args...)}
}

// ErrPaused ends the executor of a pipeline that is paused. Its state is saved.
var ErrPaused = errors.New("the pipeline is paused")

// ErrNoRights ends an executor whose MayRun is false. Its state is saved.
var ErrNoRights = errors.New("the pipeline lacks a right")

// NewExecutor takes a pipeline up where it has come to. It must be closed.
func NewExecutor(env *Env, p *engine.Pipeline, from engine.PipelineProgress) *Executor {
	r := &Executor{
		env: env, pipe: p, recovery: &recovery{PipelineProgress: from}, startedAt: netpoll.Now(),
		claim:   memoryClaim{budget: env.StateMemory, tenant: p.Spec().Creator.Tenant},
		buffers: memoryClaim{budget: env.BufferMemory},
		steps:   from.Steps, journalNext: from.JournalNext, lost: from.Lost,
	}
	r.wholeFromMs, r.writtenMs = noTime, noTime
	r.sources, r.firstSkipped = make([]pipeSource, len(p.Spec().Inputs)), make([]query.Skip, len(p.Spec().Inputs))
	for i := range r.sources {
		r.sources[i].reachedMs, r.sources[i].promisedMs = noTime, noTime
	}
	r.emit, r.reader = r.takeRow, &pipeReader{executor: r}
	return r
}

// Spec is the newest specification that the executor has seen.
func (r *Executor) Spec() *engine.PipelineSpec { return r.pipe.Spec() }

// Close returns the executor's memory to the budgets.
func (r *Executor) Close() {
	r.closeTables()
	r.claim.resize(0)
	r.buffers.resize(0)
}

// Result is what came of a piece of work.
type Result struct {
	Step     *Step        // nil: there is nothing to write
	Letters  *DeadLetters // to be written once Step has committed, and before any more work
	Frontier *Frontier    // for Env.Chains; may be nil
	More     bool         // there is more to do at once
	RetryAt  int64        // when to try again even without new messages; 0: there is no need
	Resting  bool         // new messages must wait until then too
	Err      error        // ends the executor: *Failure, an error of mustLeave, or a temporary one
}

// Bytes is about the memory of what is to be written.
func (r *Result) Bytes() (n int) {
	if r.Step != nil {
		n += r.Step.Size
	}
	if r.Letters != nil {
		n += r.Letters.Size
	}
	return n
}

// Work does the next piece of work and gives the executor back by calling done. Then the worker rests for producers,
// less than for a query, because a pipeline must keep up with them.
func (r *Executor) Work(w *Worker, done func(Result)) {
	env, factor := r.env, int64(pipePauseFactor)
	if r.recovery != nil || r.saving != nil || r.rebuild != nil || r.loading { // no rows come meanwhile
		factor = 1
	}
	began, produced := netpoll.Now(), env.Produced()
	done(r.work(w))
	env.pauseForProducers(factor*(netpoll.Now()-max(began, w.began)), produced) // as in Task.pause
}

// work recovers a part of the state, or makes a step. A bug fails the pipeline, not the process.
func (r *Executor) work(w *Worker) (result Result) {
	defer func() {
		if p := recover(); p != nil {
			r.env.Logger.Error("bug: a pipeline failed",
				"pipeline", r.pipe.Spec().Name, "panic", p, "stack", string(debug.Stack()))
			result = Result{Err: failPipe("it hit a server bug; see the server's log")}
		}
		if result.Err = r.reader.explain(result.Err); result.Err == nil {
			r.keepOrDropBuffers()
		}
	}()
	r.reader.Reader, r.reader.failed = w.readers[0], nil
	r.retryAt = 0
	r.resting = false
	if r.found == nil {
		r.begin()
	}
	if r.recovery != nil {
		if err := r.recoverSome(); err != nil {
			return Result{Err: err}
		}
		return Result{Letters: r.takeLetters(), More: true}
	}
	if r.rebuild != nil {
		var err error
		r.watch.Ignore(func() { err = r.giveUpRebuild(r.rebuildSome()) })
		return Result{Err: err, More: err == nil}
	}
	wasPreparing := r.preparing()
	step, err := r.next()
	switch {
	case err != nil:
		return Result{Err: err}
	case r.found != nil, r.rebuild != nil, wasPreparing && step == nil, r.preparing(): // the scan may be long ago
		return Result{Step: step, More: true}
	case step == nil && r.resting:
		return Result{RetryAt: r.scanAfter, Resting: true}
	case step == nil:
		r.release()
	}
	r.trimClaim()
	frontier := r.frontier()
	return Result{Step: step, Letters: r.takeLetters(), Frontier: frontier, More: step != nil, RetryAt: r.retryAt}
}

// retry asks for more work at that time, or earlier.
func (r *Executor) retry(at int64) {
	if r.retryAt == 0 || at < r.retryAt {
		r.retryAt = at
	}
}

// compile makes a definition with an empty state.
func (r *Executor) compile(revision uint32, text []byte) (d definition, _ error) {
	p, err := ReadPlan(text)
	if err != nil {
		return d, failPipe("its definition can no longer be read: %v", err)
	}
	r.schemas, r.refused = anySchema, nil
	d = definition{revision: revision, text: text, remembers: p.Remembers(), grouped: p.hasWindows()}
	if d.op, d.tables, err = p.operatorWithTables(r.schema); err != nil {
		return d, failPipe("it no longer compiles: %v", err)
	}
	d.keepsKeys = p.KeepsKeys()
	switch {
	case p.statement != nil:
		d.times, d.sql = p.statement.Select.TimeOptions, true
		d.keysByValue, d.headers = p.statement.Select.KeysByValue(), p.statement.Select.ReadsHeaders()
		d.over = p.statement.Select.HasOver()
		d.metered, _ = d.op.(query.Metered)
	case p.query != nil:
		d.times, d.headers = p.query.TimeOptions(), p.query.Filter.ReadsHeaders()
	default:
		d.times = p.join.TimeOptions()
	}
	if d.windows = query.AsWindowed(d.op); d.windows != nil && len(p.Sources()) > 1 {
		d.paced, _ = d.op.(query.Paced)
	}
	d.schemaBytes, d.pinned = d.op.SchemaBytes(), p.NamesPartition()
	d.flusher, _ = d.op.(query.Flusher)
	d.updater = query.AsUpdater(d.op)
	return d, nil
}

// use makes d the definition that runs.
func (r *Executor) use(d definition) {
	r.closeTables()
	r.definition, r.goal = d, nil
	r.watch.Follow(d.op)
	if d.flusher != nil {
		d.flusher.PauseWhen(r.full)
	}
	r.dropPages()
	for i := range r.sources {
		r.sources[i].forgetPreview()
	}
}

// upgrade lets the rules of this release apply from the next save on.
func (r *Executor) upgrade() {
	if r.windows != nil && r.env.Upgraded() && r.windows.Upgrade() {
		r.mustSave = true
	}
}

// follow applies changes to the pipeline's specification. It comes after the look for new messages, so that none that
// was produced after a change is read without it.
func (r *Executor) follow() error {
	before := r.pipe.Spec()
	if p := r.env.Engine.PipelineByID(r.pipe.ID()); p != nil {
		r.pipe = p
	}
	spec := r.pipe.Spec()
	if spec.Creator.Tenant != r.claim.tenant { // it reserves its memory again before it reads
		r.claim.resize(0)
		r.claim.tenant = spec.Creator.Tenant
	}
	if spec.DeadLetters != before.DeadLetters {
		// A pattern may have found the new topic first, and would then read its own letters without end.
		if err := r.followTopics(); err != nil {
			return err
		}
		r.dropPages()     // they may lack the headers
		r.mustSave = true // or a replay would send the last letters to the new topic too
	}
	if spec.Revision == r.revision {
		return nil
	}
	if r.discardsAfter(r.revision) {
		if r.overdue() { // a rebuild takes those rows for written
			return nil
		}
		return r.discard(r.watermarks())
	}
	d, err := r.compile(spec.Revision, spec.Text)
	if err != nil {
		return err
	}
	if err := d.op.CanAdopt(r.op); err != nil {
		return failPipe("its new definition cannot keep the open windows: %v", err)
	}
	if r.windows == nil && d.windows != nil {
		r.wholeFromMs = r.pastFor(&d, nil)
	}
	d.op.Adopt(r.op)
	r.watch = query.InputWatch{}
	r.use(d)
	r.mustSave = true // a replay finds its definition in the save
	return nil
}

// discard starts the current definition without open windows, which a rebuild then makes. It keeps the watermarks, so
// that no closed window gets another row, unless they are well further ahead of the clock than the definition allows:
// that is the way out after a wrong time.
func (r *Executor) discard(watermarkMs []int64) error {
	spec := r.pipe.Spec()
	d, err := r.compile(spec.Revision, spec.Text)
	if err != nil {
		return err
	}
	if r.paced != nil && d.paced != nil && r.windows.Timing() != d.windows.Timing() {
		ms := r.windows.RowTimes(noTime).Of[query.MetaTime]
		r.writtenMs = max(r.writtenMs, min(ms, int64(r.env.Stamp())))
	}
	for i := 0; i < len(spec.Inputs) && d.windows != nil; i++ {
		r.sources[i].reachedMs = noTime // or a wrong time would count again
		clockMs := int64(r.env.Stamp()) + d.times.ShiftMs
		if watermarkMs[i] > clockMs+d.maxAheadMs()+rewindSlackMs {
			watermarkMs[i] = clockMs - d.windows.LatenessMs()
		}
		d.windows.StartAt(i, watermarkMs[i])
	}
	r.wholeFromMs, r.mustSave = r.pastFor(&d, watermarkMs), true
	r.watch = query.InputWatch{}
	r.use(d)
	return nil
}

// latest is the event time that a source has reached, or noTime.
func (r *Executor) latest(source int) int64 {
	if r.windows != nil {
		if ms, ok := r.windows.Latest(source); ok {
			return ms
		}
	}
	return noTime
}

// allLatest has that of each source.
func (r *Executor) allLatest() (ms []int64) {
	for i := range r.sources {
		ms = append(ms, r.latest(i))
	}
	return ms
}

// watermarks is how far the windows of each source are closed, or noTime.
func (r *Executor) watermarks() []int64 {
	ms := r.allLatest()
	for i := range ms {
		if ms[i] != noTime {
			ms[i], _ = r.windows.Watermark(i)
		}
	}
	return ms
}

// watermark returns nil if there is none yet.
func (r *Executor) watermark() *int64 {
	if ms := slices.Min(r.watermarks()); ms != noTime {
		return &ms
	}
	return nil
}

// release gives back the buffers of a pipeline that has nothing to do. Those of its operator and the messages that wait
// for their turn cost more to make again, so they go seldom.
func (r *Executor) release() {
	if r.usedBytes == 0 {
		return
	}
	r.draft, r.message = draft{}, query.Message{}
	r.droppedBytes = max(r.droppedBytes, r.pagesBytes())
	r.dropEmptyPages()
	if r.usedBytes <= pipeIdleBytes {
		return
	}
	if now := netpoll.Now(); now < r.releaseAfter {
		r.retry(r.releaseAfter)
	} else {
		r.usedBytes, r.releaseAfter = 0, now+int64(pipeReleaseEvery)
		r.op.Shrink()
		r.dropBuffers()
	}
}

// Counts is what became of the messages that a pipeline has read.
type Counts struct {
	query.Counts
	FirstSkipped []query.Skip // by source
	query.InputReport
	Warnings []string
}

// Report is what an executor knows beyond its steps.
type Report struct {
	Counts      Counts // with those from before a restart
	Lost        uint64
	MemoryBytes int64
	WatermarkMs *int64
	WaitsFor    fmt.Stringer
	Tables      []TableReport
}

// Report returns false until the state is recovered.
func (r *Executor) Report() (Report, bool) {
	if r.recovery != nil {
		return Report{}, false
	}
	report := Report{
		Counts: Counts{Counts: r.counts, FirstSkipped: slices.Clone(r.firstSkipped)}, Lost: r.lost,
		MemoryBytes: r.claim.bytes, WatermarkMs: r.watermark(), WaitsFor: r.waitsFor, Tables: r.reportTables(),
	}
	report.Counts.InputReport = r.watch.Report()
	if w, ok := r.op.(query.Warner); ok {
		report.Counts.Warnings = w.Warnings()
	}
	report.Counts.Warnings = slices.Concat(report.Counts.Warnings, r.partWarning(), r.tombstoneWarning())
	return report, true
}
