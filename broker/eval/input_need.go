package eval

import (
	"slices"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

// Need is what a reader has a use for, so that no more is fetched from the tier store. The zero value is everything.
type Need struct {
	Omit            record.Omit
	EndOffset       uint64 // at which it stops in every partition; 0: none
	FromMs, UntilMs uint64 // its messages have timestamps from one on, and before the other unless that is 0
}

// Reaches reports whether the reader may come to an offset.
func (n Need) Reaches(offset uint64) bool { return n.EndOffset == 0 || offset < n.EndOffset }

// Overlaps reports whether the reader may want one of some messages, whose timestamps have these bounds.
func (n Need) Overlaps(oldestMs, newestMs uint64) bool {
	return newestMs >= n.FromMs && (n.UntilMs == 0 || oldestMs < n.UntilMs)
}

// needing tells r what a source needs, if that has evicted messages. The end of its times counts only if so asked.
func (t *Task) needing(r Reader, source int, until bool) Reader {
	in := &t.Inputs[source]
	hasEvicted := func(topic *engine.Topic) bool { return t.env.Engine.Manifest(topic.ID()).HasEvicted() }
	if !slices.ContainsFunc(in.topics, hasEvicted) {
		return r
	}
	n := Need{FromMs: in.times().fromMs}
	if in.isExact() { // or else the end of its range depends on the times of frames
		n.Omit = t.omit(source)
	}
	if to := in.source.ToTsMs; to != nil && until {
		n.UntilMs = *to
	}
	if to := in.source.ToOffset; to != nil {
		n.EndOffset = *to
	}
	return t.env.Needing(r, n)
}

// seeker is the reader for SeekTimes. It passes over no later message, because where a range begins must not depend on
// what is evicted.
func (t *Task) seeker(source int, w *Worker) Reader {
	return t.needing(t.reader(source, w), source, false)
}

func (t *Task) omit(source int) record.Omit {
	switch e := t.Evaluation.(type) {
	case *SQLQuery:
		return e.omit(source)
	case queryEvaluation:
		if !e.request.Filter.ReadsHeaders() {
			return record.OmitHeaders
		}
	case joinEvaluation:
		return record.OmitHeaders
	}
	return record.OmitNothing
}

func (q *SQLQuery) omit(source int) record.Omit {
	streams := q.Select.Streams()
	if source >= len(streams) || q.Select.ReadsHeaders() {
		return record.OmitNothing
	}
	switch metas, readsValue := q.compiled.StreamColumns(source); {
	case readsValue || namesFormat(streams[source]): // for another format, JSON is a message to skip
		return record.OmitHeaders
	case slices.Contains(metas, query.MetaKey):
		return record.OmitValues
	}
	return record.OmitKeys
}
