package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// Other shards wait for a definition, because it may name the log epoch of the frames that follow.
var definitionKind = stateKind{
	name:        "definitions",
	sections:    []handler{inCatalogue(record.SectionDefinition, (*Engine).applyDefinition, needsNothing)},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { e.definitions.pending = nil }),
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{definitionsTag, captureDefinitions, restoreDefinitions},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const (
	definitionsTag = 40

	// RunnersMax is how many definitions a server takes, however much memory it has.
	RunnersMax = 4096

	definitionsBytesMax = 4 << 20 // of all bodies together, which are in memory and in every checkpoint
)

// The kind and the name of the definition that lists the log epochs. Stored and sent names call an epoch a run.
const (
	EpochsKind = "site"
	EpochsName = "/runs"
)

// ErrDefinitionLimit refuses a definition that would exceed a limit.
var ErrDefinitionLimit = fmt.Errorf("a server has at most %d runners, whose definitions take at most %d MiB; "+
	"tokens with a prefix may fill three quarters of that", RunnersMax, definitionsBytesMax>>20)

// Definition describes work that the leader does by itself, such as a schedule. The engine only keeps it. One that the
// engine returns is immutable, and a change replaces the pointer.
//
// Definitions are not keys of the key-value store: every name that a release accepts there may already be in use, and
// any token with the write role could have filled it.
type Definition struct {
	Kind, Name string
	Topic      string // which it reads or writes
	Paused     bool
	Body       []byte // the kind's own; never empty

	patterns []*StoredPattern // what Body says, if it has a group's patterns
}

// Definitions is all of them at one moment. It is immutable, and nil until there has been one.
type Definitions struct {
	list  []*Definition // by kind and name
	bytes int           // of the bodies
	asOf  uint64        // index of the last frame that changed one

	patterns *patternIndex // may be nil
}

// definitions belongs to the catalogue's loop, or to recovery.
type definitions struct {
	now     atomic.Pointer[Definitions] // safe: a change replaces it
	pending *record.Batch               // has the one change that may be in flight
	skipTo  uint64                      // asOf when it was restored: replay leaves frames up to here out
}

// Definitions returns those that are applied. Any goroutine may ask.
func (e *Engine) Definitions() *Definitions { return e.definitions.now.Load() }

// All returns the definitions by kind and name. The list must not be changed.
func (ds *Definitions) All() []*Definition {
	if ds == nil {
		return nil
	}
	return ds.list
}

// Find returns nil if there is no such definition.
func (ds *Definitions) Find(kind, name string) *Definition {
	if i, found := slices.BinarySearchFunc(ds.All(), &Definition{Kind: kind, Name: name}, compareDefinitions); found {
		return ds.list[i]
	}
	return nil
}

func compareDefinitions(a, b *Definition) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}

// with returns a copy in which d replaces its namesake, or deletes that if d has no body.
func (ds *Definitions) with(d *Definition) *Definitions {
	next := *cmp.Or(ds, &Definitions{})
	next.list = slices.Clone(next.list)
	i, found := slices.BinarySearchFunc(next.list, d, compareDefinitions)
	if found {
		next.bytes -= len(next.list[i].Body)
		next.list = slices.Delete(next.list, i, i+1)
	}
	if len(d.Body) > 0 {
		next.list, next.bytes = slices.Insert(next.list, i, d), next.bytes+len(d.Body)
	}
	return &next
}

// used returns what counts against RunnersMax and definitionsBytesMax. The patterns of groups have their own limits.
func (ds *Definitions) used() (count, size int) {
	if ds == nil {
		return 0, 0
	}
	count, size = ds.patternCounts()
	return len(ds.list) - count, ds.bytes - size
}

// Runners is how many of the definitions have a runner.
func (ds *Definitions) Runners() (n int) {
	for _, d := range ds.All() {
		if d.Kind != EpochsKind {
			n++
		}
	}
	return n
}

// Bytes estimates the memory of the definitions, without that of their runners.
func (ds *Definitions) Bytes() int64 {
	if ds == nil {
		return 0
	}
	return int64(len(ds.list)*definitionBytes + ds.bytes)
}

// Admit checks the limits that d would bring nearer. fit is how many runners the server has memory for.
func (ds *Definitions) Admit(d *Definition, fit int, tenant bool) error {
	oldCount, oldSize := ds.used()
	switch count, size := ds.with(d).used(); {
	case count > max(oldCount, limitFor(tenant, RunnersMax)),
		size > max(oldSize, limitFor(tenant, definitionsBytesMax)):
		return ErrDefinitionLimit
	case count > oldCount && d.Kind != EpochsKind:
		return ds.AdmitRunner(fit, tenant)
	}
	return nil
}

// AdmitRunner checks that there may be one more runner. The limit holds for new ones only, so a server that was given
// less memory keeps those that it has.
func (ds *Definitions) AdmitRunner(fit int, tenant bool) error {
	switch count, _ := ds.used(); {
	case count >= limitFor(tenant, RunnersMax):
		return ErrDefinitionLimit
	case ds.Runners() >= limitFor(tenant, fit):
		return fmt.Errorf("the server has memory for %d runners (links, push endpoints and schedules), and tokens "+
			"with a prefix may fill three quarters of that; delete one, or raise --memory-limit", fit)
	}
	return nil
}

// limitFor gives a tenant three quarters of a limit.
func limitFor(tenant bool, limit int) int {
	if tenant {
		return limit * 3 / 4
	}
	return limit
}

// Defining returns the batch with a change of a definition that is not applied yet, or nil.
func (c *Catalogue) Defining() *record.Batch { return c.engine.definitions.pending }

// Define stores d, or deletes its namesake if d has no body, with a command in the batch that open returns. Defining
// must be nil.
func (c *Catalogue) Define(open Opener, d *Definition) (*record.Batch, error) {
	body := d.appendTo(nil)
	b, err := open(len(body))
	if err == nil {
		b.AppendCommand(record.SectionDefinition, record.Stream{}, 0, body)
		c.engine.definitions.pending = b
	}
	return b, err
}

// appendTo encodes d. Each text has its size before it, as a varint.
//
//	kind | name | topic | body | paused u8
func (d *Definition) appendTo(b []byte) []byte {
	b = appendPrefixed(appendPrefixed(b, d.Kind, d.Name, d.Topic), d.Body)
	if d.Paused {
		return append(b, 1)
	}
	return append(b, 0)
}

func readDefinition(r *codec.Reader) *Definition {
	d := &Definition{
		Kind: string(r.Prefixed()), Name: string(r.Prefixed()), Topic: string(r.Prefixed()),
		Body: slices.Clone(r.Prefixed()), Paused: r.Bool(),
	}
	r.Require(d.readPatterns())
	return d
}

// applyDefinition depends on no earlier command, so a repair may take any of them out.
func (e *Engine) applyDefinition(sec section) error {
	if sec.alreadyRestored(e.definitions.skipTo) {
		return nil
	}
	r := codec.NewReader(sec.Body)
	d := readDefinition(&r)
	if !r.Done() || sec.Stream != (record.Stream{}) {
		return fmt.Errorf("definition %q: %w", d.Name, record.ErrMalformed)
	}
	next := e.Definitions().with(d)
	next.asOf, e.definitions.pending = sec.index, nil
	if _, has := d.patternsKey(); has {
		next.countPatterns()
	}
	e.definitions.now.Store(next)
	return nil
}

// captureDefinitions encodes, in the part of the catalogue's shard,
//
//	extension 40  as_of varint | to the end: definitions as in the command, by kind and name
func captureDefinitions(c *Capture) encoder {
	ds := c.engine.Definitions()
	if !c.includesCatalogue() || ds == nil {
		return nil
	}
	return func(dst []byte) []byte {
		dst = appendUvarints(dst, ds.asOf)
		for _, d := range ds.list {
			dst = c.encoding.appended(d.appendTo(dst))
		}
		return dst
	}
}

func restoreDefinitions(e *Engine, r *codec.Reader) error {
	ds := &Definitions{asOf: r.Uvarint()}
	r.Require(ds.asOf != 0 && e.Definitions() == nil)
	for r.Len() > 0 {
		d := readDefinition(r)
		r.Require(len(d.Body) > 0 && (ds.list == nil || compareDefinitions(ds.list[len(ds.list)-1], d) < 0))
		ds.list, ds.bytes = append(ds.list, d), ds.bytes+len(d.Body)
	}
	if r.Failed() {
		return fmt.Errorf("definitions: %w", record.ErrMalformed)
	}
	ds.countPatterns()
	e.definitions.now.Store(ds)
	e.definitions.skipTo = ds.asOf
	return nil
}
