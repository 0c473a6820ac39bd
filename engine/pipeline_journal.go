package engine

import "ayder/internal/record"

// journalTopics is where the topic ids of journals begin, far above those of topics.
const journalTopics = 1 << 31

// Journal is the stream of the pipeline's journal. Its offsets are dense from 0, unless a repair has left a gap.
//
// A step's records must go to the shard of its output partition, on a node with any number of shards that may not know
// the pipeline yet. So the stream's partition number is the sum that ShardOf makes of the output.
func (p *Pipeline) Journal() record.Stream { return journalOf(p.id, p.spec.Into) }

func journalOf(pipeline uint32, into record.Stream) record.Stream {
	return record.Stream{Topic: journalTopics | pipeline, Partition: into.Topic + into.Partition}
}

// IsJournal reports whether a stream is the journal of a pipeline.
func IsJournal(s record.Stream) bool { return s.Topic >= journalTopics }
