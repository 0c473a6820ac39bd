package engine

import (
	"slices"
	"unique"

	"ayder/internal/record"
)

// streamLoss is the part of one durable stream that a repair has discarded.
type streamLoss struct {
	appends  int
	settings bool // its creation: content type, expiry, and what it was forked from
}

// salvageStreams applies a section of StreamLog, whatever is missing before it.
func (v *Salvager) salvageStreams(sec section) error {
	if st := &v.streams; !sec.alreadyRestored(st.skipTo) {
		st.next = max(st.next, sec.Base)
	}
	return v.changeStreams(sec, v.fitStream)
}

// fitStream makes up for the lost changes that c proves.
func (v *Salvager) fitStream(c *streamChange) {
	if c.op != streamCreate {
		contentType := "application/octet-stream"
		if c.json {
			contentType = JSONType
		}
		if s := v.streams.table.get(c.path); s != nil && s.Closed && c.op == streamAppend {
			v.purgeStream(c.path)
		}
		v.extendStream(c.path, StreamOffset{c.id, c.position}, contentType, true)
		return
	}
	v.purgeStream(c.path)
	if len(c.spec.Source) > 0 {
		end := StreamOffset{c.id, c.position + min(c.spec.Cut, 1)}
		v.extendStream(c.spec.Source, end, c.spec.ContentType, false)
	}
}

// extendStream makes sure that the stream at path reaches end, or with exact, that it ends there.
func (v *Salvager) extendStream(path []byte, end StreamOffset, contentType string, exact bool) {
	st := &v.streams
	s := st.table.edit(path)
	if s == nil || s.Deleted || s.ID != end.ID || (exact && s.Length > end.Position) {
		v.purgeStream(path)
		s = &DurableStream{ID: end.ID, contentType: unique.Make(contentType)}
		st.table.put(path, s)
		v.streamLoss(path).settings = true
	}
	for ; s.Length < end.Position; s.Length++ {
		s.appends.add(LostAppend)
		v.streamLoss(path).appends++
	}
}

// purgeStream removes a stream whose path has been used again. So it was deleted, and its forks were too.
func (v *Salvager) purgeStream(path []byte) {
	table := &v.streams.table
	if s := table.get(path); s != nil && s.forks > 0 {
		var forks [][]byte
		table.ascend(nil, func(fork []byte, s *DurableStream) bool {
			if s.Source() == string(path) {
				forks = append(forks, slices.Clone(fork))
			}
			return true
		})
		for _, fork := range forks {
			v.purgeStream(fork)
		}
	}
	if s := table.edit(path); s != nil {
		deleteStream(table, path, s)
	}
	delete(v.streamLosses, string(path))
}

func (v *Salvager) streamLoss(path []byte) *streamLoss {
	if v.streamLosses[string(path)] == nil {
		v.streamLosses[string(path)] = &streamLoss{}
	}
	return v.streamLosses[string(path)]
}

// giveUpAppends gives up the appends whose records are not held, and reports all that each stream has lost.
func (v *Salvager) giveUpAppends() {
	held := v.held[StreamLog].ranges
	v.streams.table.eachReadable(func(path []byte, s *DurableStream, own uint64) bool {
		for i := range own {
			if offset := s.appends.entry(i); *offset != LostAppend && !contains(held, *offset) {
				*offset = LostAppend
				v.streamLoss(path).appends++
			}
		}
		loss := v.streamLosses[string(path)]
		if loss != nil && loss.settings {
			v.reportLoss("the content type and expiry of stream %s; its appends are kept", path)
		}
		if loss != nil && loss.appends > 0 {
			v.reportLoss("%d of the appends to stream %s", loss.appends, path)
		}
		return true
	})
}

func (e *Engine) missingAppends(held func(record.Stream) Range) string {
	if h := held(StreamLog); (h.Next == 0 && e.hasAppendBelow(LostAppend)) ||
		(h.First > 0 && e.hasAppendBelow(h.First)) {
		return "appends to streams"
	}
	return ""
}

// hasAppendBelow reports whether a durable stream has a readable append below first in StreamLog.
func (e *Engine) hasAppendBelow(first uint64) (found bool) {
	e.streams.table.eachReadable(func(_ []byte, s *DurableStream, own uint64) bool {
		for i := range own {
			if offset := s.appends.at(i); offset != LostAppend {
				found = offset < first
				break
			}
		}
		return !found
	})
	return found
}
