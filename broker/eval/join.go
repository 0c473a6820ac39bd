package eval

import (
	"cmp"
	"strconv"

	"ayder/query"
)

type joinEvaluation struct{ request *query.JoinRequest }

// ParseJoin parses a join. A join that ends early reports two positions for each side: where it stopped scanning
// (next_offsets), and the earliest message that may still be unmatched (resume_offsets).
func ParseJoin(body []byte) (Evaluation, error) {
	q, err := query.ParseJoin(body)
	if err != nil {
		return nil, queryError(err)
	}
	return joinEvaluation{q}, cmp.Or(checkFinite(&q.Left, "left"), checkFinite(&q.Right, "right"))
}

func (q joinEvaluation) Sources() []*query.Source {
	return []*query.Source{&q.request.Left, &q.request.Right}
}

func (q joinEvaluation) answer(t *Task, w *Worker) ([]byte, error) {
	left, err := t.format(0, "left")
	if err != nil {
		return nil, err
	}
	right, err := t.format(1, "right")
	if err != nil {
		return nil, err
	}
	compiled, err := q.request.Compile(left, right)
	if err != nil {
		return nil, err
	}
	scans := []*scan{t.scan(0, w), t.scan(1, w)}
	if err := cmp.Or(t.prepareMerge(scans[0]), t.prepareMerge(scans[1])); err != nil {
		return nil, err
	}
	found, err := compiled.Run(t.limits(), scans[0].byTime(compiled.Clock(0)), scans[1].byTime(compiled.Clock(1)))
	for _, s := range scans {
		if s.err != nil {
			return nil, s.err
		}
	}
	if err != nil {
		return nil, err
	}
	w.pool.scanned.Add(uint64(found.Left.Scanned + found.Right.Scanned))
	b := t.appendDeleted(found.AppendRows(t.beginAnswer()))
	b = t.appendPlaces(append(b, `,"next_offsets":`...), found.Left.Next, found.Right.Next)
	b = t.appendPlaces(append(b, `,"resume_offsets":`...), found.Left.Resume, found.Right.Resume)
	b = found.AppendStats(append(b, ','))
	b = appendTruncated(b, found.Truncated, found.TruncatedBy)
	if found.Truncated {
		b = strconv.AppendQuote(append(b, `,"resume":`...), found.Resume)
	}
	return b, nil
}

// prepareMerge readies a scan for byTime, and reserves its memory.
func (t *Task) prepareMerge(s *scan) error {
	if s.pattern == nil { // the pages of a pattern must not grow
		s.reader = withBatches(t.env, s.reader, mergePagesBytes/max(1, len(s.extents)))
	}
	n := max(1, s.unread())
	s.pageBytes = min(max(patternPageBytesMin, t.env.patternBytesMax()/4/n), patternPageBytesMax)
	return t.reservePattern(s.Input, n*(patternMergeBytes+s.pageBytes))
}

// appendPlaces appends an offset for each side, or an object of offsets for a side of all partitions.
func (t *Task) appendPlaces(b []byte, left, right map[query.PartitionKey]uint64) []byte {
	b = t.Inputs[0].appendPlace(append(b, `{"left":`...), left)
	b = t.Inputs[1].appendPlace(append(b, `,"right":`...), right)
	return append(b, '}')
}

func (in *Input) appendPlace(b []byte, next map[query.PartitionKey]uint64) []byte {
	if in.source.Partition == nil {
		return in.appendNext(b, next)
	}
	return strconv.AppendUint(b, in.extents[0].resumeOffset(next), 10)
}
