package eval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/netpoll"
	"ayder/query"
	"ayder/query/schema"
)

// Evaluation is a parsed query, join or search.
type Evaluation interface {
	Sources() []*query.Source
	// answer evaluates, and renders all of the answer but its last members.
	answer(t *Task, w *Worker) ([]byte, error)
}

// Task is one run of an evaluation.
type Task struct {
	Evaluation
	Began    int64 // netpoll.Now when the request came
	Timeout  time.Duration
	Partial  bool                        // the client accepts a result that a limit has cut
	Progress func(scanned, total uint64) // called on the worker once a second

	Inputs   []Input // by source; the broker sets this,
	Follower bool    // and that this node does not lead
	// CheckSchema refuses a schema that the token may not read. The broker sets it, and the worker calls it.
	CheckSchema func(*engine.Schema) error

	env      *Env
	ctx      context.Context
	worker   *Worker
	resumed  int64  // when the last pause ended
	produced uint64 // producers are at work if they have brought more messages than this
	reportAt int64
	waited   time.Duration // for the client of a stream

	memory       queryClaim
	reserved     int // bytes that it keeps until it ends, such as tables
	patternBytes int // of those, for the partitions of patterns
	heldBytes    int // besides those

	tables  []*query.LookupTable
	indexes []*tableIndex // that it has opened
	atEnd   []func()

	ahead *readAhead // the one that is at work, or nil

	verdicts sync.Map // of CheckSchema, by id; helpers read them
	refusal  error    // the first of them
}

// Run evaluates the task until ctx ends and returns the answer as JSON. A bug fails the request, not the process,
// because a task changes nothing that others see.
func (t *Task) Run(ctx context.Context, env *Env, w *Worker) (answer []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			env.Logger.Error("bug: a query failed", "panic", r, "stack", string(debug.Stack()))
			err = problem.Internal
		}
	}()
	t.env = env
	t.ctx = ctx
	t.worker = w
	t.memory = queryClaim{budget: env.QueryMemory}
	defer t.end()
	t.resumed = netpoll.Now()
	t.produced = env.Produced()
	t.reportAt = t.Began + int64(queryProgressEvery)
	if err := t.compile(); err != nil {
		return nil, queryError(err)
	}
	for i := range t.Inputs {
		in := &t.Inputs[i]
		if err := t.reservePattern(in, len(in.extents)*patternExtentBytes); err != nil {
			return nil, err
		}
		if t.readsRows(i) {
			if err := t.narrowToCurrentRows(in); err != nil {
				return nil, err
			}
		}
		if err := in.SeekTimes(env.Engine, t.seeker(i, w), t.proceed); err != nil {
			return nil, err
		}
	}
	if answer, err = t.answer(t, w); err != nil {
		return nil, queryError(err)
	}
	if t.Follower {
		answer = append(answer, `,"role":"follower"`...)
	}
	return fmt.Appendf(answer, `,"limits":{"timeout_ms":%d,"memory_bytes":%d,"output_bytes":%d}}`,
		t.Timeout.Milliseconds(), env.QueryMemory.most(), env.outputBytesMax()), nil
}

// compile comes before anything is read, because an index decodes keys without regard to the token's rights.
func (t *Task) compile() (err error) {
	for i := range t.Inputs {
		if d := t.Inputs[i].source.Decode; d != nil && d.SchemaID != nil {
			if err := t.checkSchema(*d.SchemaID); err != nil {
				return err
			}
		}
	}
	if q, ok := t.Evaluation.(*SQLQuery); ok {
		q.compiled, err = q.program(t.schemaByID)
	}
	return err
}

func (t *Task) end() {
	t.memory.release()
	for _, f := range t.atEnd {
		f()
	}
}

// readsRows reports whether a source is scanned for rows. A search is for messages, and a lookup scans nothing.
func (t *Task) readsRows(source int) bool {
	switch e := t.Evaluation.(type) {
	case *SQLQuery:
		return source < len(e.Select.Streams())
	case queryEvaluation, joinEvaluation:
		return true
	}
	return false
}

func (t *Task) beginAnswer() []byte { return []byte(`{"ok":true,`) }

// These limits shrink more slowly than the budget, because fewer queries run at a time as well.
func (e *Env) patternBytesMax() int { return min(patternBytesMax, e.Memory.Share(2*patternBytesMax)) }
func (e *Env) outputBytesMax() int  { return min(queryOutputMax, e.Memory.Share(4*queryOutputMax)) }

func (e *Env) rowBytesMax() int {
	return min(queryRowBytesMax, max(e.Memory.Share(8*queryRowBytesMax), e.StepBytesMax/2)+queryRowSlackBytes)
}

// spent is the time that counts against the timeout.
func (t *Task) spent() time.Duration { return time.Duration(netpoll.Now()-t.Began) - t.waited }

func (t *Task) hasTime() bool { return t.ctx.Err() == nil && t.spent() < t.Timeout }

// reader waits out a failure of the tier store only if another worker has its place, or local queries would too.
func (t *Task) reader(i int, w *Worker) Reader {
	r := t.needing(w.readers[i%len(w.readers)], i, true)
	return t.env.Patiently(r, func() bool { return w.replaced && t.hasTime() })
}

func (t *Task) limits() query.Limits {
	expired := func() bool {
		t.pause() // here too, because one page may take long to decode
		return !t.hasTime() || t.lookupErr() != nil
	}
	return query.Limits{
		Reserve: t.holdMemory, OutputBytes: t.env.outputBytesMax(), RowBytes: t.env.rowBytesMax(), Expired: expired,
		Whole: !t.Partial, TopicName: t.topicName,
	}
}

func (t *Task) topicName(id uint32) string {
	for i := range t.Inputs {
		if topic := t.Inputs[i].topicByID(id); topic != nil {
			return topic.Name()
		}
	}
	return ""
}

// proceed is asked while the task seeks. It has no result to return then, so it gets some more time.
func (t *Task) proceed() error {
	t.pause()
	if t.ctx.Err() != nil || t.spent() >= t.Timeout+seekOvertime {
		return problem.BadQuery.With("finding the messages of the time range exceeds the time limit; raise " +
			"timeout_ms, or give an allowed lateness, so that the messages after the range are not read")
	}
	return nil
}

func (t *Task) scan(source int, w *Worker) *scan {
	s := &scan{
		Input: &t.Inputs[source], engine: t.env.Engine, reader: t.reader(source, w), page: &w.pages[source],
		pause: t.pause, proceed: t.proceed,
	}
	if times := s.times(); times != allTimes {
		s.within = &times
	}
	return s
}

// format makes the format that a source asks for; name is what the request calls the source.
func (t *Task) format(source int, name string) (query.Format, error) {
	f, err := schema.Compile(t.Inputs[source].source.Decode, t.schemaByID)
	if err != nil {
		return nil, problem.BadQuery.With("%s: %s", name, strings.ToValidUTF8(err.Error(), "\uFFFD"))
	}
	return f, nil
}

// schemaByID takes a schema that the token may not read for one that does not exist. Anybody can write a message that
// names an id, and its row would show the schema's fields.
func (t *Task) schemaByID(id uint32) (schema.Schema, bool) {
	s := t.env.Engine.SchemaByID(id)
	if s == nil || t.checkSchema(id) != nil {
		return schema.Schema{}, false
	}
	return SchemaOf(s), true
}

// checkSchema remembers its verdicts, because a decoder asks for a refused id with every message.
func (t *Task) checkSchema(id uint32) error {
	verdict, known := t.verdicts.Load(id)
	err, _ := verdict.(error)
	if s := t.env.Engine.SchemaByID(id); s != nil && !known {
		err = t.CheckSchema(s)
		t.verdicts.Store(id, err)
		t.refusal = cmp.Or(t.refusal, err)
	}
	return err
}

// pause is called every few hundred messages. It reports progress, rests, and lets other evaluations run.
func (t *Task) pause() {
	at := netpoll.Now()
	if at-t.resumed < int64(paceEvery) {
		return
	}
	if at >= t.reportAt {
		t.reportAt = at + int64(queryProgressEvery)
		t.report()
	}
	t.env.Tables.makeRoom(func() bool { return !t.env.QueryMemory.exceeded() })
	t.memory.checkBudget()
	before := t.env.Produced()
	worked := at - max(t.resumed, t.worker.began) // a wait for the tier store begins a new turn
	t.env.pauseForProducers(queryPauseFactor*worked, t.produced)
	// Producers that were busy during this pause always get the next one too: if they produce nothing while we work, it
	// may be because we have their processor.
	if t.produced = t.env.Produced(); t.produced >= before+queryPauseFactor {
		t.produced = before
	}
	t.worker.yield()
	t.resumed = netpoll.Now()
}

func (t *Task) report() {
	var scanned, total uint64
	for i := range t.Inputs {
		read, all := t.Inputs[i].progress()
		scanned, total = scanned+read, total+all
	}
	t.Progress(scanned, total)
}

// checkFinite refuses what only a pipeline's source may have; path is where in the request it is.
func checkFinite(s *query.Source, path string) error {
	if s.Start != "" {
		return problem.BadQuery.With("%s.start applies only to pipelines; give from_ts_ms or offsets", path)
	}
	return queryError(s.CheckUnits())
}

// queryError converts an evaluation's error to the one that the client gets.
func queryError(err error) error {
	var q *query.RequestError
	if !errors.As(err, &q) {
		return err
	}
	for _, e := range []*problem.Error{problem.UnknownField, problem.BadJSON, problem.OutputTooLarge} {
		if q.Code == e.Code {
			return e.With("%s", q.Message)
		}
	}
	return problem.BadQuery.With("%s", q.Message)
}
