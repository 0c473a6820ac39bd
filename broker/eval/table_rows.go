package eval

import (
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query"
)

// errRowRemoved is rare, since the rows are pinned.
var errRowRemoved = problem.Truncated.With("compaction has removed rows before the query came to them; run it again")

// ReadsByKey reports whether the task scans nothing, because it names the keys of all rows that it reads.
func (t *Task) ReadsByKey(e *engine.Engine) bool {
	for i, s := range t.Sources() {
		topic := e.Topic([]byte(s.Topic))
		if t.readsRows(i) && (s.OnlyKeys == nil || s.Changes || topic == nil || !topic.Compacted()) {
			return false
		}
	}
	return t.readsRows(0)
}

// narrowToCurrentRows leaves only the newest message of each key in the input's compacted topics, as of now, unless
// the source asks for the changes. Compaction keeps those messages until the task ends.
func (t *Task) narrowToCurrentRows(in *Input) error {
	for rest := in.extents; len(rest) > 0 && !in.source.Changes; {
		topic := in.topicByID(rest[0].stream.Topic)
		n := slices.IndexFunc(rest, func(e extent) bool { return e.stream.Topic != topic.ID() })
		if n < 0 {
			n = len(rest)
		}
		if topic.Compacted() {
			err := t.narrowTopic(in.source, topic, rest[:n])
			if err != nil && (in.pattern == nil || t.env.Engine.TopicByID(topic.ID()) != nil) {
				return err
			}
		}
		rest = rest[n:]
	}
	return nil
}

func (t *Task) narrowTopic(source *query.Source, topic *engine.Topic, extents []extent) error {
	t.atEnd = append(t.atEnd, t.env.Engine.PinCurrentRows(topic))
	table, err := t.openTable(topic, source)
	if err != nil {
		return err
	}
	rows := table.keys.Current(source.OnlyKeys)
	table.close()
	for i := range extents {
		at := &extents[i]
		at.current = &currentRows{rows[at.stream.Partition], table.index}
		if !t.reserve(at.current.MemoryBytes()) {
			return t.memoryRefusal(problem.BadQuery.With("the rows of %q do not fit in memory", topic.Name()))
		}
		at.end = max(at.end, at.current.End())
		if source.ToOffset != nil { // a key may have been replaced just now
			at.end = max(at.first, min(at.end, *source.ToOffset))
		}
	}
	return nil
}

// currentRows are the offsets of a partition that are rows of its table.
type currentRows struct {
	query.Offsets
	index *tableIndex
}

// skipReplaced moves on to the next message that is wanted, or to the end.
func (e *extent) skipReplaced() {
	if e.current != nil {
		e.next = min(e.current.Next(e.next), max(e.next, e.end))
	}
}
