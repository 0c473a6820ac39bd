package engine

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/internal/record"
)

var pipelineKind = stateKind{
	name: "pipelines",
	sections: []handler{
		inCatalogue(record.SectionPipelineCreate, (*Engine).applyPipelineCreate, (*Salvager).preparePipeline),
		inCatalogue(record.SectionPipelineDelete, (*Engine).applyPipelineDelete, needsNothing),
		inCatalogue(record.SectionPipelineUpdate, (*Engine).applyPipelineUpdate, (*Salvager).prepareUpdate),
	},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { e.pipelines.pending = pendingPipelines{} }),
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{pipelinesTag, capturePipelines, restorePipelines},
	liveness:    needsNoRecords,
	repair:      repair{reserve: (*Salvager).reserveForPipelines, giveUp: nothingToGiveUp},
}

// Pipeline is a continuous query that writes its rows into one topic. It is immutable and may be used from any
// goroutine; an update makes another Pipeline with the same id.
//
// The engine does not understand queries or rows. It keeps only what must be the same on every node: the list of
// pipelines (here) and their progress (pipeline_steps.go). The caller reads the input, evaluates it and submits steps.
//
// As with topics, creation and deletion are commands of the catalogue's shard, and ids are dense, start at 1, follow
// log order and are never reused. So a pipeline that is deleted and recreated under the same name is a different one,
// and the id identifies anything still in flight for the old one.
type Pipeline struct {
	id      uint32
	created uint64 // index of the frame that created it
	spec    PipelineSpec
}

// ID is the number that the log knows it by.
func (p *Pipeline) ID() uint32 { return p.id }

// Created is the index of the frame that created it.
func (p *Pipeline) Created() uint64 { return p.created }

// Spec is its definition; the caller must not change what it refers to.
func (p *Pipeline) Spec() *PipelineSpec { return &p.spec }

// pipelineList is an immutable snapshot of all pipelines.
//
// A change copies the list, which has a thousand entries at most.
type pipelineList struct {
	all   []*Pipeline // by rising ids
	last  uint32      // the highest id that was given
	bytes int         // of all specifications: see PipelineSpec.bytes
}

func (l *pipelineList) get(id uint32) *Pipeline {
	i, ok := slices.BinarySearchFunc(l.all, id, func(p *Pipeline, id uint32) int {
		return int(int64(p.id) - int64(id))
	})
	if !ok {
		return nil
	}
	return l.all[i]
}

func (l *pipelineList) named(name string) *Pipeline {
	for _, p := range l.all {
		if p.spec.Name == name {
			return p
		}
	}
	return nil
}

// deleted reports whether there once was a pipeline with that id.
func (l *pipelineList) deleted(id uint32) bool { return id != 0 && id <= l.last && l.get(id) == nil }

// with is the list with one more.
func (l *pipelineList) with(p *Pipeline) *pipelineList {
	return &pipelineList{all: append(slices.Clip(l.all), p), last: p.id, bytes: l.bytes + p.spec.bytes()}
}

// replacing is the list with p in the place of old.
func (l *pipelineList) replacing(old, p *Pipeline) *pipelineList {
	all := slices.Clone(l.all)
	all[slices.Index(all, old)] = p
	return &pipelineList{all: all, last: l.last, bytes: l.bytes - old.spec.bytes() + p.spec.bytes()}
}

// without is the list with one less.
func (l *pipelineList) without(p *Pipeline) *pipelineList {
	kept := slices.DeleteFunc(slices.Clone(l.all), func(q *Pipeline) bool { return q == p })
	return &pipelineList{all: kept, last: l.last, bytes: l.bytes - p.spec.bytes()}
}

// Pipelines is the list of pipelines. It is written by the catalogue's shard, or by recovery.
type Pipelines struct {
	engine  *Engine
	list    atomic.Pointer[pipelineList] // read by all; safe: a list never changes
	states  atomic.Int64                 // bytes of operators' states on all shards; each adds what it applies
	pending pendingPipelines
	asOf    uint64 // index of the last frame that changed the list
	skipTo  uint64 // asOf when it was restored: replay leaves frames up to here out

	positions     sync.Map     // pipeline id to *positionTable: written by its shard, for NeededFrom
	positionBytes atomic.Int64 // the memory of these
}

// Pipelines returns the list of pipelines, in order to change it. It must be called on the catalogue's shard.
func (s *Shard) Pipelines() *Pipelines {
	s.mustBeCatalogue()
	return &s.engine.pipelines
}

// pendingPipelines are the changes in flight.
type pendingPipelines struct {
	creating map[string]*record.Batch
	deleting map[string]*record.Batch
	updating map[string]pendingUpdate
	bytes    int // that they add to the list's
}

var noPipelines = &pipelineList{}

func (p *Pipelines) now() *pipelineList {
	if l := p.list.Load(); l != nil {
		return l
	}
	return noPipelines
}

// Pipelines returns all pipelines by rising ids. Any goroutine may ask; the list must not be changed.
func (e *Engine) Pipelines() []*Pipeline { return e.pipelines.now().all }

// Pipeline returns the pipeline of that name, nil if there is none. Any goroutine may ask.
func (e *Engine) Pipeline(name []byte) *Pipeline { return e.pipelines.now().named(string(name)) }

// PipelineByID returns the pipeline with that number, nil if there is none. Any goroutine may ask.
func (e *Engine) PipelineByID(id uint32) *Pipeline { return e.pipelines.now().get(id) }

// Create creates a pipeline with a command in the batch that open returns.
// spec is not kept. Change.Made means that it will exist once the batch is applied; an empty Change means that
// it already exists. Errors: ErrPipelineName, ErrPipelineText, ErrPipelineInputs, ErrPipelineExists, ErrNoTopic,
// ErrNoPartition, errNotSealed, ErrPipelineLimit, a ConflictError for compacted dead letters, and those of open.
func (ps *Pipelines) Create(open Opener, spec *PipelineSpec) (Change, error) {
	if err := spec.validate(); err != nil {
		return Change{}, err
	}
	f := &ps.pending
	if b := f.batchOf(spec.Name); b != nil {
		return Change{Pending: b}, nil
	}
	list := ps.now()
	if have := list.named(spec.Name); have != nil {
		if have.spec.same(spec) {
			return Change{}, nil
		}
		return Change{}, ErrPipelineExists
	}
	if err := ps.engine.checkPipelineTopics(spec); err != nil {
		return Change{}, err
	}
	n := len(f.creating)
	if len(list.all)+n >= PipelinesMax || list.last > pipelineIDMax-uint32(n)-1 ||
		list.bytes+f.bytes+spec.bytes() > pipelineTextsMax {
		return Change{}, ErrPipelineLimit
	}
	body := spec.appendTo(nil)
	b, err := open(len(body))
	if err != nil {
		return Change{}, err
	}
	id := list.last + uint32(len(f.creating)) + 1
	b.AppendCommand(record.SectionPipelineCreate, record.Stream{}, uint64(id), body)
	f.bytes += spec.bytes()
	f.creating = withPending(f.creating, spec.Name, b)
	return Change{Made: b}, nil
}

// checkPipelineTopics reports whether the topics are such that a pipeline can be between them.
func (e *Engine) checkPipelineTopics(spec *PipelineSpec) error {
	for _, s := range spec.namedStreams() {
		if err := e.checkPipelineStream(s); err != nil {
			return err
		}
	}
	return e.checkDeadLetters(spec.DeadLetters)
}

// checkDeadLetters reports whether a pipeline can write its dead letters to s, which may be zero.
func (e *Engine) checkDeadLetters(s record.Stream) error {
	if s == (record.Stream{}) {
		return nil
	}
	if err := e.checkPipelineStream(s); err != nil {
		return err
	}
	e.conflicts.mu.Lock()
	defer e.conflicts.mu.Unlock()
	return e.needsAll(e.TopicByID(s.Topic).Name(), "take dead letters")
}

func (e *Engine) checkPipelineStream(s record.Stream) error {
	switch t := e.TopicByID(s.Topic); {
	case t == nil:
		return ErrNoTopic
	case t.Partition(s.Partition) == nil:
		return ErrNoPartition
	case t.Mode() != Sealed:
		return errNotSealed
	}
	return nil
}

// Delete takes a pipeline out with a command in the batch that open returns. Error: ErrNoPipeline, and those of open.
func (ps *Pipelines) Delete(open Opener, name []byte) (Change, error) {
	f := &ps.pending
	if b := f.batchOf(string(name)); b != nil {
		return Change{Pending: b}, nil
	}
	p := ps.engine.Pipeline(name)
	if p == nil {
		return Change{}, ErrNoPipeline
	}
	b, err := open(0)
	if err != nil {
		return Change{}, err
	}
	b.AppendCommand(record.SectionPipelineDelete, record.Stream{}, uint64(p.id), nil)
	f.deleting = withPending(f.deleting, p.spec.Name, b)
	return Change{Made: b}, nil
}

// batchOf is the batch in which something about a name is in flight.
func (f *pendingPipelines) batchOf(name string) *record.Batch {
	if b := f.creating[name]; b != nil {
		return b
	}
	if b := f.deleting[name]; b != nil {
		return b
	}
	return f.updating[name].batch
}

func withPending[T any](m map[string]T, name string, change T) map[string]T {
	if m == nil {
		m = make(map[string]T)
	}
	m[name] = change
	return m
}

// applyPipelineCreate adds a pipeline.
func (e *Engine) applyPipelineCreate(sec section) error {
	ps := &e.pipelines
	if sec.alreadyRestored(ps.skipTo) {
		return nil
	}
	if sec.Stream != (record.Stream{}) {
		return fmt.Errorf("create pipeline %d in stream %v: %w", sec.Base, sec.Stream, ErrDiverged)
	}
	p, err := readPipeline(sec.Base, sec.index, sec.Body)
	if err == nil {
		err = ps.add(p)
	}
	if err != nil {
		return fmt.Errorf("create pipeline %d: %w: %w", sec.Base, err, ErrDiverged)
	}
	ps.asOf = sec.index
	if fl := &ps.pending; fl.creating[p.spec.Name] != nil {
		delete(fl.creating, p.spec.Name)
		fl.bytes -= p.spec.bytes()
	}
	return nil
}

// add publishes a pipeline whose id must be the next one.
func (ps *Pipelines) add(p *Pipeline) error {
	list := ps.now()
	if p.id != list.last+1 || list.named(p.spec.Name) != nil {
		return fmt.Errorf("pipeline %d %q after %d: %w", p.id, p.spec.Name, list.last, ErrPipelineExists)
	}
	ps.list.Store(list.with(p))
	return nil
}

// applyPipelineDelete takes a pipeline out; the shard that has its state gives that up in dropDeleted.
func (e *Engine) applyPipelineDelete(sec section) error {
	ps := &e.pipelines
	if sec.alreadyRestored(ps.skipTo) {
		return nil
	}
	list := ps.now()
	p := list.get(uint32(min(sec.Base, pipelineIDMax+1)))
	if p == nil || len(sec.Body) > 0 || sec.Stream != (record.Stream{}) {
		return fmt.Errorf("delete pipeline %d in stream %v with a body of %d bytes: %w",
			sec.Base, sec.Stream, len(sec.Body), ErrDiverged)
	}
	ps.list.Store(list.without(p))
	ps.asOf = sec.index
	delete(ps.pending.deleting, p.spec.Name)
	e.deletions.Add(1)
	return nil
}
