package eval

import (
	"strconv"

	"ayder/internal/jsonscan"
	"ayder/query"
)

type queryEvaluation struct{ request *query.QueryRequest }

// ParseQuery parses a query. Its result says where to continue, which is never past an unscanned message.
func ParseQuery(body []byte) (Evaluation, error) {
	q, err := query.ParseQuery(body)
	if err != nil {
		return nil, queryError(err)
	}
	return queryEvaluation{q}, checkFinite(&q.Source, "source")
}

func (q queryEvaluation) Sources() []*query.Source { return []*query.Source{&q.request.Source} }

func (q queryEvaluation) answer(t *Task, w *Worker) ([]byte, error) {
	f, err := t.format(0, "source")
	if err != nil {
		return nil, err
	}
	compiled, err := q.request.Compile(f)
	if err != nil {
		return nil, err
	}
	s := t.scan(0, w)
	for i := range s.extents {
		s.extents[i].headers = q.request.Filter.ReadsHeaders()
	}
	found, err := compiled.Run(t.limits(), s.all())
	if s.err != nil {
		return nil, s.err
	}
	if err != nil {
		return nil, err
	}
	w.pool.scanned.Add(uint64(found.Scanned))
	if found.PartialTotals && !t.Partial {
		return nil, t.truncated(found.TruncatedBy, smallerAggregates(found.TruncatedBy))
	}
	b := t.appendDeleted(found.AppendJSON(t.beginAnswer()))
	b = append(b, `,"source":`...)
	b = t.Inputs[0].appendSource(b, found)
	b = append(b, `,"stats":{"scanned":`...)
	b = strconv.AppendInt(b, int64(found.Scanned), 10)
	b = jsonscan.AppendUintMember(b, "matched", uint64(found.Matched))
	b = jsonscan.AppendUintMember(b, "skipped", uint64(found.Skipped))
	b = found.Fields.AppendMembers(query.AppendTombstones(b, found.Tombstones), "")
	b = append(found.FirstSkipped.AppendMember(b, "first_skipped"), '}')
	b = appendTruncated(b, found.Truncated, found.TruncatedBy)
	return b, nil
}

// appendTruncated appends the two members that say whether the result is truncated, and by which limit.
func appendTruncated(b []byte, truncated bool, by string) []byte {
	if !truncated {
		return append(b, `,"truncated":false`...)
	}
	b = append(b, `,"truncated":true,"truncated_by":`...)
	return jsonscan.AppendString(b, []byte(by))
}

// appendSource appends what was read, and where to go on.
func (in *Input) appendSource(b []byte, found *query.Result) []byte {
	if in.pattern == nil {
		b = jsonscan.AppendString(append(b, `{"topic":`...), []byte(in.source.Topic))
	} else {
		b = jsonscan.AppendString(append(b, `{"topic":null,"pattern":`...), []byte(in.source.Pattern))
		b = jsonscan.AppendUintMember(b, "topics", uint64(len(in.topics)))
	}
	b = append(b, `,"group":`...)
	if in.source.Group == "" {
		b = append(b, "null"...)
	} else {
		b = jsonscan.AppendString(b, []byte(in.source.Group))
	}
	if in.source.Partition != nil {
		b = jsonscan.AppendUintMember(b, "partition", uint64(*in.source.Partition))
		b = jsonscan.AppendUintMember(b, "next_offset", in.extents[0].resumeOffset(found.Next))
	} else {
		b = append(b, `,"partition":null,"next_offsets":`...)
		b = in.appendNext(b, found.Next)
	}
	var remaining uint64
	if found.Truncated { // else the offsets that are left have no messages
		for _, e := range in.extents {
			if !e.deleted {
				remaining += e.end + e.unsought - e.resumeOffset(found.Next)
			}
		}
	}
	b = jsonscan.AppendUintMember(b, "remaining", remaining)
	return append(jsonscan.AppendUintMember(b, "consumed", uint64(found.Scanned)), '}')
}

// appendNext appends where to go on in each partition, in the form that a source takes as offsets.
func (in *Input) appendNext(b []byte, next map[query.PartitionKey]uint64) []byte {
	return in.appendOffsets(b, func(i int) uint64 { return in.extents[i].resumeOffset(next) })
}

// appendOffsets appends an object with an offset for each extent.
func (in *Input) appendOffsets(b []byte, offset func(extent int) uint64) []byte {
	b = append(b, '{')
	empty := len(b)
	for i := range in.extents {
		if in.extents[i].deleted {
			continue
		}
		if len(b) > empty {
			b = append(b, ',')
		}
		b = append(in.extents[i].appendPosition(append(b, '"')), '"', ':')
		b = strconv.AppendUint(b, offset(i), 10)
	}
	return append(b, '}')
}

// resumeOffset is where to continue: after the last message scanned, or where the read began.
func (e *extent) resumeOffset(next map[query.PartitionKey]uint64) uint64 {
	if n, ok := next[query.KeyOfPartition(e.topic, e.stream.Partition)]; ok {
		return n
	}
	return e.first
}
