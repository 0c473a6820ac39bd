package eval

import (
	"slices"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/query"
)

// NewPatternInput finds the topics that a pattern matches now, and checks the source's offsets in them. It keeps
// nothing for their partitions before Open, so that a request takes little memory while it waits for a worker.
func NewPatternInput(q *query.Source, p *engine.Pattern, e *engine.Engine) (Input, error) {
	// Turns are not shortened for a limit as they are in one topic: thousands of partitions would get one message each.
	in := Input{source: q, pattern: p, turn: scanPageMessages}
	partitions := 0
	for t := range e.AllTopics() {
		if !p.Matches(t.Name()) {
			continue
		}
		in.topics, partitions = append(in.topics, t), partitions+int(t.Partitions())
		if len(in.topics) > engine.PatternTopicsMax || partitions > engine.PatternPartitionsMax {
			return in, problem.LimitReached.With("pattern %q matches more than %d topics or %d partitions",
				q.Pattern, engine.PatternTopicsMax, engine.PatternPartitionsMax)
		}
	}
	return in, in.checkPositions(e, q.Offsets, func(t *engine.Topic, partition uint32) error {
		_, err := in.begin(t, partition)
		return err
	})
}

// checkPositions refuses offsets that cannot be the pattern's, and calls check, unless it is nil, for those in its
// topics. The others are ignored, so that a deleted topic does not fail the next page, and another tenant's topic
// looks like one that does not exist.
func (in *Input) checkPositions(
	e *engine.Engine, offsets map[string]uint64, check func(*engine.Topic, uint32) error,
) (err error) {
	for name := range offsets {
		topic, partition, _ := query.CutPosition(name)
		if !engine.MatchesGlob(in.pattern.Glob, topic) {
			return problem.BadQuery.With("the offsets name topic %q, which does not match %q", topic, in.pattern.Glob)
		}
		switch t := in.topicNamed(e, topic); {
		case t == nil:
		case partition >= t.Partitions():
			return problem.UnknownPartition.With("topic %q has %d partitions", topic, t.Partitions())
		case check != nil:
			if err := check(t, partition); err != nil {
				return err
			}
		}
	}
	return nil
}

// topicNamed returns one of Topics, or nil.
func (in *Input) topicNamed(e *engine.Engine, name string) *engine.Topic {
	if t := e.Topic([]byte(name)); t != nil {
		return in.topicByID(t.ID())
	}
	return nil
}

// NamesAbsent reports whether the source has offsets in a topic that its pattern would match if it existed.
func (in *Input) NamesAbsent(e *engine.Engine) bool {
	if in.pattern == nil {
		return false
	}
	for _, offsets := range in.source.AllOffsets() {
		for name := range offsets {
			if topic, _, _ := query.CutPosition(name); in.pattern.Matches(topic) && in.topicNamed(e, topic) == nil {
				return true
			}
		}
	}
	return false
}

// Open finds where a pattern begins in each partition. It ends with what is visible now.
func (in *Input) Open() error {
	partitions := 0
	for _, t := range in.topics {
		partitions += int(t.Partitions())
	}
	in.extents = make([]extent, 0, partitions)
	for _, t := range in.topics {
		for n := range t.Partitions() {
			s, err := in.begin(t, n)
			if err != nil {
				return err
			}
			in.extents = append(in.extents, s)
		}
	}
	return nil
}

// forgetDeleted takes the topics that were deleted during the scan out of a pattern's input, and returns their names.
// Offsets in them would be wrong for a new topic of the same name.
func (in *Input) forgetDeleted(e *engine.Engine) (names []string) {
	if in.pattern == nil {
		return nil
	}
	deleted := map[uint32]bool{}
	for _, t := range in.topics {
		if e.TopicByID(t.ID()) == nil {
			deleted[t.ID()], names = true, append(names, t.Name())
		}
	}
	for i := range in.extents {
		in.extents[i].deleted = deleted[in.extents[i].topic]
	}
	return names
}

// appendDeleted ends the scans of a task, and appends `,"deleted_topics":[…]` if its patterns have lost any.
func (t *Task) appendDeleted(b []byte) []byte {
	var names []string
	for i := range t.Inputs {
		names = append(names, t.Inputs[i].forgetDeleted(t.env.Engine)...)
	}
	if len(names) == 0 {
		return b
	}
	slices.Sort(names)
	b = append(b, `,"deleted_topics":[`...)
	for _, name := range slices.Compact(names) {
		b = append(jsonscan.AppendString(b, []byte(name)), ',')
	}
	return append(b[:len(b)-1], ']')
}

// reservePattern takes memory for the partitions of a pattern.
func (t *Task) reservePattern(in *Input, bytes int) error {
	if in.pattern == nil {
		return nil
	}
	most := t.env.patternBytesMax()
	t.patternBytes += bytes
	if t.patternBytes <= most/8*7 && t.reserve(bytes) {
		return nil
	}
	return t.memoryRefusal(problem.LimitReached.With("pattern %q matches %d partitions, too many for the %d bytes of "+
		"memory that this request may use; narrow it, or give the server more memory",
		in.pattern.Glob, len(in.extents), most))
}

// unread counts the partitions that have messages to read.
func (in *Input) unread() (n int) {
	for i := range in.extents {
		if in.extents[i].first < in.extents[i].end {
			n++
		}
	}
	return n
}
