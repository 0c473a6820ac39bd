package eval

import (
	"fmt"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

// A reader waits for the frontier of every pipeline that writes to its partitions.
func TestAWriterIntoACompactedTopicWritesToAllItsPartitions(t *testing.T) {
	for _, c := range []struct {
		compacted    bool
		options, are string
	}{
		{false, "", "[true false false]"},
		{true, "", "[true true true]"},
		{true, "WITH (into_partition = 0)", "[true false false]"},
	} {
		f := newStore(t, 3, "l")
		spec := engine.TopicSpec{Name: "mid", Partitions: 3}
		if c.compacted {
			spec.Compaction = engine.DefaultCompaction()
		}
		f.commit(func(s *engine.Shard, b *record.Batch) (any, error) { return s.Catalogue().CreateTopic(b, spec) })
		writer := f.stage("mid", "CREATE PIPELINE mid INTO mid "+c.options+" AS SELECT * FROM l", "l")
		var reader pipeSource
		for n := range uint32(3) {
			reader.cursors = append(reader.cursors, writer.newCursor(&reader, f.topic("mid"), 0, n))
		}
		reader.markPiped(f.env.Engine, 0, writer.Spec())
		var piped []bool
		for _, at := range reader.cursors {
			piped = append(piped, at.piped)
		}
		if fmt.Sprint(piped) != c.are {
			t.Errorf("%+v: %v", c, piped)
		}
	}
}
