package eval

import (
	"cmp"
	"slices"
	"strconv"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

// Input is what one source of an evaluation reads: a part of a topic, or of each topic that matches a pattern.
type Input struct {
	source  *query.Source
	pattern *engine.Pattern // nil: the source names its one topic
	topics  []*engine.Topic // by id
	extents []extent        // by topic and partition; those of a pattern exist after Open
	turn    int             // messages of a partition until it is another's turn

	overtaken bool // messages were deleted before the scan came to them
}

// NewInput finds where a source begins in each partition of its topic. It ends with what is visible now.
func NewInput(q *query.Source, topic *engine.Topic) (Input, error) {
	in := Input{source: q, topics: []*engine.Topic{topic}, turn: scanPageMessages}
	first, end := uint32(0), topic.Partitions()
	if q.Partition != nil {
		if first = *q.Partition; first >= end && q.ExactRange { // it is only a condition that no message meets
			return in, nil
		} else if first >= end {
			return in, problem.UnknownPartition.With("topic %q has %d partitions", q.Topic, end)
		}
		end = first + 1
	}
	for n := first; n < end; n++ {
		s, err := in.begin(topic, n)
		if err != nil {
			return in, err
		}
		in.extents = append(in.extents, s)
	}
	if n := len(in.extents); n > 1 {
		in.turn = max(1, min(scanTurnMessages, *q.Limit/(scanTurns*n)))
	}
	for name := range q.Offsets {
		if n, err := strconv.ParseUint(name, 10, 32); err != nil || n >= uint64(end) {
			return in, problem.UnknownPartition.With("topic %q has %d partitions", q.Topic, end)
		}
	}
	return in, nil
}

// begin is what is to be read of a partition.
func (in *Input) begin(t *engine.Topic, partition uint32) (extent, error) {
	p := t.Partition(partition)
	st := p.Stats()
	s := extent{stream: p.Stream(), name: t.Name(), first: st.Floor, end: st.Next, committed: true}
	if in.pattern != nil {
		s.topic = t.ID()
	}
	offset, given := s.positionIn(in.source.Offsets)
	if in.source.Offset != nil {
		offset, given = *in.source.Offset, true
	}
	if given {
		s.first, s.committed = offset, false
		switch {
		case offset < st.Floor:
			return s, s.refusal(problem.OffsetGone, st)
		case offset > st.Next:
			return s, &problem.Absent{Err: s.refusal(problem.OffsetOutOfRange, st), Shard: p.Shard()}
		}
	}
	s.first = max(s.first, min(in.source.LeastOffset, s.end))
	if in.source.Start == "latest" {
		s.first = s.end
	}
	if to := in.source.ToOffset; to != nil {
		s.end = max(s.first, min(s.end, *to))
	}
	s.next = s.first
	return s, nil
}

// refusal is why an offset is outside the partition. For a pattern it says which one that is.
func (e *extent) refusal(why *problem.Error, st engine.Stats) *problem.Error {
	if e.topic != 0 {
		why = why.With("%s: %s", e.appendPosition(nil), why.Message)
	}
	return why.WithOffsets(st.Floor, st.Next)
}

// appendPosition appends what requests and responses call the partition: its number, for a pattern TOPIC/NUMBER.
func (e *extent) appendPosition(b []byte) []byte {
	if e.topic != 0 {
		b = append(append(b, e.name...), '/')
	}
	return strconv.AppendUint(b, uint64(e.stream.Partition), 10)
}

// positionIn looks the partition up among a request's offsets.
func (e *extent) positionIn(offsets map[string]uint64) (offset uint64, given bool) {
	if len(offsets) == 0 {
		return 0, false
	}
	var name [engine.NameBytesMax + len("/4294967295")]byte
	offset, given = offsets[string(e.appendPosition(name[:0]))]
	return offset, given
}

// Topic is the topic that the input reads, or nil for a pattern.
func (in *Input) Topic() *engine.Topic {
	if in.pattern != nil {
		return nil
	}
	return in.topics[0]
}

// Topics are the one topic of the input, or those that matched its pattern when it was made.
func (in *Input) Topics() []*engine.Topic { return in.topics }

// topicByID returns one of Topics, or nil.
func (in *Input) topicByID(id uint32) *engine.Topic {
	i, found := slices.BinarySearchFunc(in.topics, id, func(t *engine.Topic, id uint32) int {
		return cmp.Compare(t.ID(), id)
	})
	if !found {
		return nil
	}
	return in.topics[i]
}

// partition returns one that the input reads, even if its topic has been deleted since.
func (in *Input) partition(s record.Stream) *engine.Partition {
	return in.topicByID(s.Topic).Partition(s.Partition)
}

// GroupPartitions are those in which the input begins at a group's committed offset. Each needs a call of SeekGroup.
func (in *Input) GroupPartitions() (list []*engine.Partition) {
	for _, e := range in.extents {
		if e.committed && in.source.Group != "" {
			list = append(list, in.partition(e.stream))
		}
	}
	return list
}

// SeekGroup begins p at what the group has committed there. It must be called on the loop that owns p.
func (in *Input) SeekGroup(p *engine.Partition) {
	i, _ := slices.BinarySearchFunc(in.extents, p.Stream(), func(e extent, s record.Stream) int {
		return cmp.Or(cmp.Compare(e.stream.Topic, s.Topic), cmp.Compare(e.stream.Partition, s.Partition))
	})
	s := &in.extents[i]
	if committed, has := p.Committed([]byte(in.source.Group)); has && committed > s.first {
		s.first, s.next = committed, committed
		s.end = max(s.end, committed)
	}
}

// ForPipeline is the input as the engine keeps it.
func (in *Input) ForPipeline() engine.PipelineInput {
	if in.pattern != nil {
		p := engine.PipelineInput{Pattern: in.pattern}
		for _, e := range in.extents {
			if e.first > 0 && !in.partition(e.stream).Rocket() {
				p.Starts = append(p.Starts,
					engine.PipelinePosition{Topic: e.topic, Partition: e.stream.Partition, Offset: e.first})
			}
		}
		return p
	}
	p := engine.PipelineInput{Topic: in.Topic().ID(), All: in.source.Partition == nil}
	if !p.All {
		p.Partition = *in.source.Partition
	}
	for _, e := range in.extents {
		p.Start = append(p.Start, e.first)
	}
	return p
}

// progress is how many messages have been read, and how many are to be read in all.
func (in *Input) progress() (read, all uint64) {
	for _, e := range in.extents {
		read, all = read+e.next-e.first, all+e.end+e.unsought-e.first
	}
	all = min(all, uint64(*in.source.Limit))
	return min(read, all), all
}

// Streams are the partitions that an input of a pipeline has now.
func Streams(e *engine.Engine, in *engine.PipelineInput) (list []record.Stream) {
	t := e.TopicByID(in.Topic)
	switch {
	case t == nil:
	case in.All:
		for n := range t.Partitions() {
			list = append(list, record.Stream{Topic: in.Topic, Partition: n})
		}
	case in.Partition < t.Partitions():
		list = append(list, record.Stream{Topic: in.Topic, Partition: in.Partition})
	}
	return list
}

// pinInputs has retention keep the messages of the first n inputs, within its bounds, until release is called. A
// statement reads one partition after the other, some twice, so in a topic at its limit it would always be overtaken.
func (t *Task) pinInputs(n int) (release func()) {
	e := t.env.Engine
	var pins []*engine.Pin
	for i := 0; i < n && e.HasRetention(); i++ {
		in := &t.Inputs[i]
		for _, at := range in.extents {
			policy := e.Retention(in.topicByID(at.stream.Topic), at.stream.Partition)
			if at.first < at.end && policy != (engine.Policy{}) {
				pin, _ := e.Pin(in.partition(at.stream), at.first)
				pins = append(pins, pin)
			}
		}
	}
	return func() {
		for _, pin := range pins {
			pin.Release()
		}
	}
}
