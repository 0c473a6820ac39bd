package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// journalKind is the pipelines that keep their state in a journal: a stream of records that are opaque to the engine.
// Their progress is in Steps like that of the others, so stepKind rolls it back, drops it and holds their inputs.
//
// A journal has a floor as a partition has, and the log frees what is below it in the same way.
var journalKind = stateKind{
	name: "pipeline journals",
	sections: []handler{
		inPartition(record.SectionJournaledStep, (*Partition).applyStep, (*Salvager).prepareJournaledStep),
	},
	rollback:           nothingInFlight,
	survivesLogFailure: true,
	dropDeleted:        nothingToDrop,
	checkpoint:         &extension{journalsTag, captureJournals, restoreJournals},
	liveness:           liveness{snapshot: noSnapshots, hold: holdsNothing, missing: (*Engine).missingJournals},
	repair:             repair{reserve: (*Salvager).reserveJournals, giveUp: (*Salvager).giveUpJournals},
}

// journalTopics is where the topic ids of journals begin, far above those of topics.
const journalTopics = 1 << 31

// Journal is the stream of the pipeline's journal. Its offsets are dense from 0, unless a repair has left a Gap.
//
// A step's records must go to the shard of its output partition, on a node with any number of shards that may not know
// the pipeline yet. So the stream's partition number is the sum that ShardOf makes of the output.
func (p *Pipeline) Journal() record.Stream { return journalOf(p.id, p.spec.Into) }

func journalOf(pipeline uint32, into record.Stream) record.Stream {
	return record.Stream{Topic: journalTopics + pipeline, Partition: into.Topic + into.Partition}
}

// IsJournal reports whether a stream is the journal of a pipeline.
func IsJournal(s record.Stream) bool { return s.Topic >= journalTopics }

// HoldsState reports whether the log or a checkpoint keeps a state or journal records for a pipeline. Any goroutine may
// ask.
func (e *Engine) HoldsState(p *Pipeline) bool {
	t := e.positionTable(p)
	return t != nil && t.holdsState.Load()
}

// journalFloor is FloorOf for a journal.
func (e *Engine) journalFloor(s record.Stream) (offset uint64, kept bool) {
	list, id := e.pipelines.now(), s.Topic-journalTopics
	p := list.get(id)
	if p == nil {
		return 0, !list.deleted(id)
	}
	if t := e.positionTable(p); t != nil {
		return t.journalFirst.Load(), true
	}
	return 0, !e.catalogue.deleted(p.spec.Into.Topic)
}

// journals yields the journaled pipelines whose output exists, by rising ids. No loop may be running.
func (e *Engine) journals(yield func(*Pipeline, *pipelineState) bool) {
	for _, p := range e.Pipelines() {
		st := e.shards[e.ShardOf(p.spec.Into)].steps.pipelines[p.id]
		if st != nil && st.applied.Journaled && st.partition.DeletedAt() == 0 && !yield(p, st) {
			return
		}
	}
}

// journalExcept lists the needed records of a journal that are not in the given ranges.
func (e *Engine) journalExcept(p *Pipeline, st *pipelineState, ranges []Range) []Range {
	return e.except(p.Journal(), Range{st.applied.JournalFirst, st.applied.JournalNext}, ranges)
}

func (e *Engine) missingJournals(held func(record.Stream) Range) string {
	for p, st := range e.journals {
		if len(e.journalExcept(p, st, []Range{held(p.Journal())})) > 0 {
			return "the state of pipeline " + p.spec.Name
		}
	}
	return ""
}

const (
	// The most that a journaled step takes without its pages and records, the heads of two sections included.
	journaledHeadBytesMax = 2*(record.SectionHeaderBytes+8) + 16*binary.MaxVarintLen64
	journaledPageBytesMax = 1 + 2*binary.MaxVarintLen32 + 2*binary.MaxVarintLen64
)

// BytesMax is the most that the step adds to a batch, without its rows.
func (t *PipelineStep) BytesMax() int {
	n := journaledHeadBytesMax + len(t.Pages)*journaledPageBytesMax
	for _, value := range t.Records {
		n += record.RecordHeaderBytes + len(value)
	}
	return n
}

// writeJournaled adds the step's records and its command to b, as docs/FORMAT.md specifies.
func (t *loggedStep) writeJournaled(b *record.Batch, p *Pipeline) {
	for i, value := range t.Records {
		b.AppendRecord(p.Journal(), t.records.First+uint64(i), &record.Record{TimeMs: t.RecordsMs, Value: value})
	}
	body := appendUvarints(nil, uint64(t.Pipeline), uint64(t.Schemas), t.Lost, uint64(t.rows))
	body = appendUvarints(body, t.records.First, uint64(len(t.Records)))
	body = append(body, flagIf(t.Saved, 1))
	if t.Saved {
		body = appendUvarints(body, t.SavedFrom)
	}
	body = appendUvarints(t.Summary.appendTo(body), uint64(len(t.Pages)))
	for _, page := range t.Pages {
		body = append(body, page.Source)
		body = appendUvarints(body, uint64(page.Topic), uint64(page.Partition), page.From, page.To-page.From)
	}
	b.AppendCommand(record.SectionJournaledStep, p.spec.Into, t.Number, body)
}

// readJournaledStep decodes a command. PipelineSpec.allows checks its pages.
func readJournaledStep(sec *record.Section) (t loggedStep, err error) {
	d := codec.NewReader(sec.Body)
	t.Journaled, t.Number = true, sec.Base
	t.Pipeline = readUint32(&d)
	t.Schemas = readUint32(&d)
	t.Lost = d.Uvarint()
	t.rows = readUint32(&d)
	t.records.First = d.Uvarint()
	t.records.Next = t.records.First + uint64(readUint32(&d))
	if t.Saved = d.Bool(); t.Saved {
		t.SavedFrom = d.Uvarint()
	}
	t.Summary = readSummary(&d)
	t.Pages = make([]PipelinePage, readCount(&d))
	for i := range t.Pages {
		page := PipelinePage{Source: d.Uint8(), Topic: readUint32(&d), Partition: readUint32(&d), From: d.Uvarint()}
		page.To = page.From + d.Uvarint()
		t.Pages[i] = page
	}
	if !d.Done() || t.records.Next < t.records.First {
		return t, fmt.Errorf("journaled step of a pipeline in %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	return t, nil
}

func (s *PipelineSummary) appendTo(dst []byte) []byte {
	dst = appendUvarints(dst, uint64(s.Revision), s.Scanned, s.Skipped, s.Late, s.StateBytes, s.MemoryBytes)
	for _, ms := range s.WatermarkMs {
		dst = binary.AppendVarint(dst, ms)
	}
	return dst
}

func readSummary(d *codec.Reader) PipelineSummary {
	s := PipelineSummary{
		Revision: readUint32(d), Scanned: d.Uvarint(), Skipped: d.Uvarint(), Late: d.Uvarint(),
		StateBytes: d.Uvarint(), MemoryBytes: d.Uvarint(),
	}
	for i := range s.WatermarkMs {
		s.WatermarkMs[i] = d.Varint()
	}
	return s
}
