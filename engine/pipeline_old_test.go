package engine

import (
	"encoding/binary"
	"slices"

	"ayder/internal/record"
)

// addOfEitherKind is Add, but writes a step that is not Journaled as earlier releases did.
func (ss *Steps) addOfEitherKind(b *record.Batch, p *Partition, step *PipelineStep, rows []record.Record) error {
	pipe := ss.shard.engine.PipelineByID(step.Pipeline)
	if step.Journaled || pipe == nil || !pipe.spec.allows(step) {
		return ss.Add(b, p, step, rows)
	}
	st := ss.stateOf(p, step.Pipeline)
	next := st.ahead(st.pending).JournalNext
	logged := loggedStep{*step, uint32(len(rows)), Range{next, next}}
	if !st.follows(&pipe.spec, st.pending, &logged) {
		return errStale
	}
	for i := range rows {
		b.AppendRecord(p.stream, p.assigned, &rows[i])
		p.assigned++
	}
	b.AppendCommand(record.SectionPipelineStep, p.stream, step.Number, step.appendTo(nil, len(rows)))
	logged.State, logged.Pages = nil, slices.Clone(step.Pages)
	st.pending = append(st.pending, logged)
	ss.pipelines[step.Pipeline] = st
	return nil
}

// appendTo encodes a step without a journal, as docs/FORMAT.md specifies.
func (t *PipelineStep) appendTo(dst []byte, rows int) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, t.Pipeline)
	dst = le.AppendUint32(dst, t.Schemas)
	dst = le.AppendUint64(dst, t.Lost)
	dst = le.AppendUint32(dst, uint32(rows))
	dst = le.AppendUint16(dst, uint16(len(t.Pages)))
	has := byte(0)
	if t.HasState {
		has = 1
	}
	dst = appendPages(append(dst, has, 0), t.Pages)
	return append(dst, t.State...)
}
