package eval

import (
	"ayder/engine"
	"ayder/internal/binarypage"
	"ayder/internal/record"
)

// Share is the rows of a step that go to one partition, in their order.
type Share struct {
	Partition *engine.Partition
	Rows      []*record.Record
}

// NamesPartition reports whether the definition has chosen the partition for all rows. The member into_partition of a
// request cannot choose 0, since every description has that value, and programs send descriptions back.
func (p *Plan) NamesPartition() bool {
	return p.IntoPartition != 0 || (p.statement != nil && p.statement.NamesPartition)
}

// shares divides rows among the output's partitions as a produce would. It returns nil if all go to the pipeline's own.
func (r *Executor) shares(rows []record.Record) (all []Share) {
	if !r.pipe.Spec().ByKey || len(rows) == 0 {
		return nil
	}
	t := r.env.Engine.TopicByID(r.pipe.Spec().Into.Topic)
	if t == nil || t.Partitions() == 1 {
		return nil
	}
	places := make([]uint16, t.Partitions()) // in all, plus one
	for i := range rows {
		n := binarypage.PartitionOfKey(rows[i].Key, t.Partitions())
		if places[n] == 0 {
			all = append(all, Share{Partition: t.Partition(n)})
			places[n] = uint16(len(all))
		}
		share := &all[places[n]-1]
		share.Rows = append(share.Rows, &rows[i])
	}
	return all
}

// markPiped marks the source's cursors that a pipeline writes to, and reports whether there are any. topic is as for
// find.
func (s *pipeSource) markPiped(e *engine.Engine, topic uint32, writer *engine.PipelineSpec) (some bool) {
	first, end := writer.Into.Partition, writer.Into.Partition+1
	inTopic := func(c *pipeCursor) bool { return c.stream.Topic == writer.Into.Topic }
	if t := e.TopicByID(writer.Into.Topic); t != nil && writer.ByKey {
		end = t.Partitions()
	}
	for n := first; n < end; n++ {
		if c := s.find(topic, n); c != nil && inTopic(c) {
			c.piped, some = true, true
		}
	}
	return some
}
