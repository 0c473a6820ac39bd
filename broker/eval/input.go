package eval

import (
	"strconv"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

// Input is the part of a topic that one source of an evaluation reads.
type Input struct {
	source  *query.Source
	topic   *engine.Topic
	extents []extent // by partition
	turn    int      // messages of a partition until it is another's turn
}

// NewInput finds where a source begins in each partition of its topic. It ends with what is visible now.
func NewInput(q *query.Source, topic *engine.Topic) (Input, error) {
	in := Input{source: q, topic: topic, turn: scanPageMessages}
	first, end := uint32(0), topic.Partitions()
	if q.Partition != nil {
		if first = *q.Partition; first >= end {
			return in, problem.UnknownPartition.With("topic %q has %d partitions", q.Topic, end)
		}
		end = first + 1
	}
	for n := first; n < end; n++ {
		s, err := in.begin(topic.Partition(n))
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
func (in *Input) begin(p *engine.Partition) (extent, error) {
	st := p.Stats()
	s := extent{stream: p.Stream(), name: in.topic.Name(), first: st.Floor, end: st.Next, committed: true}
	offset, given := in.source.Offsets[strconv.Itoa(int(s.stream.Partition))]
	if in.source.Offset != nil {
		offset, given = *in.source.Offset, true
	}
	if given {
		s.first, s.committed = offset, false
		switch {
		case offset < st.Floor:
			return s, problem.OffsetGone.WithOffsets(st.Floor, st.Next)
		case offset > st.Next:
			return s, &problem.Absent{Err: problem.OffsetOutOfRange.WithOffsets(st.Floor, st.Next), Shard: p.Shard()}
		}
	}
	if to := in.source.ToOffset; to != nil {
		s.end = max(s.first, min(s.end, *to))
	}
	s.next = s.first
	return s, nil
}

// Topic is the topic that the input reads.
func (in *Input) Topic() *engine.Topic { return in.topic }

// GroupPartitions are those in which the input begins at a group's committed offset. Each needs a call of SeekGroup.
func (in *Input) GroupPartitions() (list []*engine.Partition) {
	for _, e := range in.extents {
		if e.committed && in.source.Group != "" {
			list = append(list, in.topic.Partition(e.stream.Partition))
		}
	}
	return list
}

// SeekGroup begins p at what the group has committed there. It must be called on the loop that owns p.
func (in *Input) SeekGroup(p *engine.Partition) {
	s := &in.extents[p.Stream().Partition-in.extents[0].stream.Partition]
	if committed, has := p.Committed([]byte(in.source.Group)); has && committed > s.first {
		s.first, s.next = committed, committed
		s.end = max(s.end, committed)
	}
}

// ForPipeline is the input as the engine keeps it.
func (in *Input) ForPipeline() engine.PipelineInput {
	p := engine.PipelineInput{Topic: in.topic.ID(), All: in.source.Partition == nil}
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
		read, all = read+e.next-e.first, all+e.end-e.first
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
