package engine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

const (
	pipelinesTag     uint32 = 5 // of the list
	progressTag      uint32 = 6 // of how far they have come
	pipelineBytesMin        = 16
	positionBytes           = 13
	journalBytesMin         = 8 + stepPageBytes
)

// capturePipelines captures the list, if there ever was a pipeline.
//
//	extension 5  as_of u64 | last u32: the highest id that was given | pipelines u32 | × pipeline, by rising ids
//	pipeline     id u32 | created u64 | size u32 | body as in the command that creates it
func capturePipelines(c *Capture) encoder {
	if !c.includesCatalogue() || c.engine.pipelines.asOf == 0 {
		return nil
	}
	list, asOf := c.engine.pipelines.now(), c.engine.pipelines.asOf
	return func(dst []byte) []byte {
		le := binary.LittleEndian
		dst = le.AppendUint64(dst, asOf)
		dst = le.AppendUint32(dst, list.last)
		dst = le.AppendUint32(dst, uint32(len(list.all)))
		for _, p := range list.all {
			body := p.spec.appendTo(nil)
			dst = le.AppendUint32(dst, p.id)
			dst = le.AppendUint64(dst, p.created)
			dst = le.AppendUint32(dst, uint32(len(body)))
			dst = c.encoding.appended(append(dst, body...))
		}
		return dst
	}
}

// restorePipelines takes what capturePipelines encoded.
func restorePipelines(e *Engine, d *codec.Reader) error {
	ps := &e.pipelines
	asOf := d.Uint64()
	last := d.Uint32()
	count := d.Uint32()
	switch {
	case d.Failed() || uint64(count)*pipelineBytesMin > uint64(d.Len()):
		return errShort
	case ps.asOf != 0 || asOf == 0 || last == 0 || last > pipelineIDMax:
		return fmt.Errorf("pipelines up to %d as of %d: duplicate or too early", last, asOf)
	}
	list := &pipelineList{}
	for range count {
		id, created := d.Uint32(), d.Uint64()
		body := d.Bytes(uint64(d.Uint32()))
		if d.Failed() {
			return errShort
		}
		p, err := readPipeline(uint64(id), created, body)
		if err != nil {
			return err
		}
		if id <= list.last || id > last || created == 0 || created > asOf || list.named(p.spec.Name) != nil {
			return fmt.Errorf("pipeline %d %q after %d of %d", id, p.spec.Name, list.last, last)
		}
		list = list.with(p)
	}
	list.last = last
	ps.list.Store(list)
	ps.asOf, ps.skipTo = asOf, asOf
	return nil
}

// capturedProgress is a snapshot of a pipeline's progress.
type capturedProgress struct {
	id   uint32
	into record.Stream
	PipelineProgress
	positions *positionTable // stands for Positions, until it is encoded
	gaps      []Gap          // of its journal
}

// captureProgress captures the progress of the shard's pipelines that have no journal.
//
//	extension 6  pipelines u32 | × progress, by rising ids
//	progress     id u32 | topic u32 | partition u32: where it writes | steps u64 | rows u64 | lost u64
//	             positions u32 | journal u32 | state_size u32 | positions | journal | state
//	position     source u8 | partition u32 | offset u64; by source and partition
//	journal      schemas u32 | pages u32 | pages × page, as in the command
func captureProgress(c *Capture) encoder { return c.progress(false, (*capturedProgress).appendTo) }

// progress captures the pipelines with or without a journal. Some may be deleted and not dropped yet.
func (c *Capture) progress(journaled bool, appendOne func(*capturedProgress, []byte) []byte) encoder {
	var all []capturedProgress
	list := c.engine.pipelines.now()
	for _, s := range c.engine.shards {
		if !c.includes(s) {
			continue
		}
		for id, st := range s.steps.pipelines {
			g, into := &st.applied, st.partition.stream
			if g.Steps > 0 && g.Journaled == journaled && !st.dead(list, id) {
				gaps := c.engine.Gaps(journalOf(id, into), g.JournalFirst)
				all = append(all, capturedProgress{id, into, *g, st.positions.snapshot(), gaps})
			}
		}
	}
	if all == nil {
		return nil
	}
	slices.SortFunc(all, func(a, b capturedProgress) int { return cmp.Compare(a.id, b.id) })
	return func(dst []byte) []byte {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(all)))
		for _, one := range all {
			one.Positions = one.positions.list(c.topics, journaled)
			dst = c.encoding.appended(appendOne(&one, dst))
		}
		return dst
	}
}

func (c *capturedProgress) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, c.id)
	dst = le.AppendUint32(dst, c.into.Topic)
	dst = le.AppendUint32(dst, c.into.Partition)
	dst = le.AppendUint64(dst, c.Steps)
	dst = le.AppendUint64(dst, c.Rows)
	dst = le.AppendUint64(dst, c.Lost)
	dst = le.AppendUint32(dst, uint32(len(c.Positions)))
	dst = le.AppendUint32(dst, uint32(len(c.Journal)))
	dst = le.AppendUint32(dst, uint32(len(c.State)))
	for _, at := range c.Positions {
		dst = le.AppendUint32(append(dst, at.Source), at.Partition)
		dst = le.AppendUint64(dst, at.Offset)
	}
	return c.appendState(dst)
}

// appendState encodes Journal and State, without their sizes.
func (c *capturedProgress) appendState(dst []byte) []byte {
	le := binary.LittleEndian
	for i := range c.Journal {
		dst = le.AppendUint32(dst, c.Journal[i].Schemas)
		dst = le.AppendUint32(dst, uint32(len(c.Journal[i].Pages)))
		dst = appendPages(dst, c.Journal[i].Pages)
	}
	return append(dst, c.State...)
}

func restoreProgress(e *Engine, d *codec.Reader) error {
	return e.restoreEachProgress(d, (*capturedProgress).restore)
}

// restoreEachProgress decodes the output of Capture.progress.
//
// The list of pipelines (from the catalogue's shard) and their progress (from the shard of each output) may have been
// captured at different moments. Progress of a pipeline that is not known yet waits for replay to create it; that of a
// deleted one is dropped.
func (e *Engine) restoreEachProgress(d *codec.Reader, read func(*capturedProgress, *codec.Reader) error) error {
	last := uint32(0)
	for range d.Uint32() {
		c := capturedProgress{id: d.Uint32()}
		if d.Failed() || c.id <= last || c.id > pipelineIDMax {
			return fmt.Errorf("progress of pipeline %d after %d", c.id, last)
		}
		last = c.id
		if err := read(&c, d); err != nil {
			return fmt.Errorf("pipeline %d: %w", c.id, err)
		}
		p := e.partitionToRestore(c.into)
		if p == nil || p.rocket != nil || e.progressOf(c.id) {
			return fmt.Errorf("pipeline %d into %v: no such partition, or duplicate", c.id, c.into)
		}
		st := &pipelineState{partition: p, applied: c.PipelineProgress}
		st.positions, st.applied.Positions = positionsOf(&c.PipelineProgress, e.catalogue.topics()), nil
		p.owner.steps.publish(c.id, st)
		for _, g := range c.gaps {
			e.addGap(journalOf(c.id, c.into), g)
		}
		p.owner.needsCleanup = true // it may be deleted
		e.pipelines.states.Add(int64(len(c.State)))
	}
	return nil
}

// progressOf reports whether some shard has the progress of a pipeline.
func (e *Engine) progressOf(id uint32) bool {
	return slices.ContainsFunc(e.shards, func(s *Shard) bool { return s.steps.pipelines[id] != nil })
}

func (c *capturedProgress) restore(d *codec.Reader) error {
	c.into = record.Stream{Topic: d.Uint32(), Partition: d.Uint32()}
	c.Steps = d.Uint64()
	c.Rows = d.Uint64()
	c.Lost = d.Uint64()
	positions := d.Uint32()
	journal := d.Uint32()
	state := d.Uint32()
	if d.Failed() || uint64(positions)*positionBytes+uint64(journal)*journalBytesMin+uint64(state) > uint64(d.Len()) {
		return errShort
	}
	for range positions {
		at := PipelinePosition{Source: d.Uint8(), Partition: d.Uint32(), Offset: d.Uint64()}
		if err := c.addPosition(at); err != nil {
			return err
		}
	}
	if positions == 0 {
		return fmt.Errorf("no positions after %d steps", c.Steps)
	}
	return c.restoreState(d, journal, state)
}

// addPosition takes the next position.
func (c *capturedProgress) addPosition(at PipelinePosition) error {
	n := len(c.Positions)
	if int(at.Source) >= PipelineInputsMax || at.Saved > at.Offset ||
		(n > 0 && comparePositions(c.Positions[n-1], at) >= 0) {
		return fmt.Errorf("position %+v is out of place", at)
	}
	c.Positions = append(c.Positions, at)
	return nil
}

// restoreState takes what appendState encoded.
func (c *capturedProgress) restoreState(d *codec.Reader, journal, state uint32) error {
	for range journal {
		if err := c.restoreRead(d); err != nil {
			return err
		}
	}
	c.State = append([]byte(nil), d.Bytes(uint64(state))...)
	if d.Failed() {
		return errShort
	}
	if uint64(journal) > c.Steps || c.Steps == 0 {
		return fmt.Errorf("%d pages of %d steps", journal, c.Steps)
	}
	return nil
}

// restoreRead takes one element of the journal.
func (c *capturedProgress) restoreRead(d *codec.Reader) error {
	read := PipelineRead{Schemas: d.Uint32()}
	count := d.Uint32()
	if d.Failed() || uint64(count)*stepPageBytes > uint64(d.Len()) {
		return errShort
	}
	pages, ok := readPages(d, int(count))
	for i := range pages {
		_, known := slices.BinarySearchFunc(c.Positions, pages[i].end(), comparePositions)
		ok = ok && known
	}
	if !ok || count == 0 {
		return fmt.Errorf("%d pages of the journal are impossible", count)
	}
	read.Pages = pages
	c.Journal = append(c.Journal, read)
	return nil
}
