package engine

import (
	"bytes"
	"fmt"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// PipelineUpdate is a change of a pipeline. Its inputs and its output never change.
type PipelineUpdate struct {
	Paused bool
	Text   []byte // nil: unchanged, and the fields below are ignored

	Discard     bool // the open windows
	DeadLetters record.Stream
	Creator     PipelineCreator
}

// pendingUpdate is an update in flight.
type pendingUpdate struct {
	batch *record.Batch
	bytes int // that it adds to pendingPipelines.bytes
}

// Update changes a pipeline with a command in the batch that open returns. u is not kept. An empty Change means that
// nothing differs. Another Text, and Discard even with the same Text, make a new revision; another Creator or other
// DeadLetters alone do not. Errors: ErrNoPipeline, those of Create about the text and the dead letters, and those of
// open.
func (ps *Pipelines) Update(open Opener, name []byte, u PipelineUpdate) (Change, error) {
	f, list := &ps.pending, ps.now()
	if b := f.batchOf(string(name)); b != nil {
		return Change{Pending: b}, nil
	}
	p := list.named(string(name))
	if p == nil {
		return Change{}, ErrNoPipeline
	}
	old, spec := &p.spec, p.spec.updated(&u)
	if err := spec.validate(); err != nil {
		return Change{}, err
	}
	if spec.DeadLetters != old.DeadLetters {
		if err := ps.engine.checkDeadLetters(spec.DeadLetters); err != nil {
			return Change{}, err
		}
	}
	if spec.Paused == old.Paused && spec.Revision == old.Revision && spec.DeadLetters == old.DeadLetters &&
		spec.Creator == old.Creator {
		return Change{}, nil
	}
	growth := max(spec.bytes()-old.bytes(), 0)
	if growth > 0 && list.bytes+f.bytes+growth > pipelineTextsMax {
		return Change{}, ErrPipelineLimit
	}
	body := u.appendTo(nil, old.Revision)
	b, err := open(len(body))
	if err != nil {
		return Change{}, err
	}
	b.AppendCommand(record.SectionPipelineUpdate, record.Stream{}, uint64(p.id), body)
	f.bytes += growth
	f.updating = withPending(f.updating, old.Name, pendingUpdate{b, growth})
	return Change{Made: b}, nil
}

// updated returns the specification after u. It shares u's text.
func (p *PipelineSpec) updated(u *PipelineUpdate) PipelineSpec {
	spec := *p
	spec.Paused = u.Paused
	if u.Text == nil {
		return spec
	}
	spec.DeadLetters, spec.Creator = u.DeadLetters, u.Creator
	if u.Discard || !bytes.Equal(u.Text, p.Text) {
		spec.Text = u.Text
		spec.Revision++
		if p.Revision == 0 {
			spec.FirstText = p.Text
		}
	}
	if u.Discard {
		spec.Discarded = spec.Revision
	}
	return spec
}

// applyPipelineUpdate replaces a pipeline. Steps are applied by another shard, so nothing that an update can change may
// decide whether a step is valid.
func (e *Engine) applyPipelineUpdate(sec section) error {
	ps := &e.pipelines
	if sec.alreadyRestored(ps.skipTo) {
		return nil
	}
	list := ps.now()
	old := list.get(uint32(min(sec.Base, pipelineIDMax+1)))
	u, revision, ok := readUpdate(sec.Body)
	if old == nil || !ok || (u.Text != nil && revision != old.spec.Revision) || sec.Stream != (record.Stream{}) {
		return fmt.Errorf("update pipeline %d in stream %v with a body of %d bytes: %w",
			sec.Base, sec.Stream, len(sec.Body), ErrDiverged)
	}
	p := &Pipeline{id: old.id, created: old.created, spec: old.spec.updated(&u)}
	if err := p.spec.validate(); err != nil {
		return fmt.Errorf("update pipeline %d: %w: %w", p.id, err, ErrDiverged)
	}
	ps.list.Store(list.replacing(old, p))
	ps.asOf = sec.index
	ps.pending.bytes -= ps.pending.updating[p.spec.Name].bytes
	delete(ps.pending.updating, p.spec.Name)
	return nil
}

// appendTo encodes the update of a revision as docs/FORMAT.md specifies.
func (u *PipelineUpdate) appendTo(dst []byte, revision uint32) []byte {
	dst = append(dst, flagIf(u.Paused, 1))
	if u.Text == nil {
		return dst
	}
	dst = append(dst, flagIf(u.Discard, 1))
	dst = appendUvarints(dst, uint64(revision), uint64(u.DeadLetters.Topic), uint64(u.DeadLetters.Partition))
	return appendPrefixed(appendPrefixed(dst, u.Creator.Token, u.Creator.Tenant), u.Text)
}

// readUpdate decodes all of b, copied.
func readUpdate(b []byte) (u PipelineUpdate, revision uint32, ok bool) {
	d := codec.NewReader(b)
	u.Paused = d.Bool()
	if d.Len() > 0 {
		u.Discard = d.Bool()
		revision = readUint32(&d)
		u.DeadLetters = record.Stream{Topic: readUint32(&d), Partition: readUint32(&d)}
		u.Creator = PipelineCreator{string(d.Prefixed()), string(d.Prefixed())}
		u.Text = append([]byte{}, d.Prefixed()...)
	}
	return u, revision, d.Done()
}
