package eval

import (
	"fmt"
	"testing"
)

// A reader waits for the frontier of every pipeline that writes to its partitions.
func TestAWriterIntoACompactedTopicWritesToAllItsPartitions(t *testing.T) {
	for byKey, want := range map[bool]string{false: "[true false false]", true: "[true true true]"} {
		f := newStore(t, 3, "l", "mid")
		writer := f.stage("mid", "CREATE PIPELINE mid INTO mid AS SELECT * FROM l", "l")
		spec := *writer.Spec()
		spec.ByKey = byKey
		var reader pipeSource
		for n := range uint32(3) {
			reader.cursors = append(reader.cursors, writer.newCursor(&reader, f.topic("mid"), 0, n))
		}
		reader.markPiped(f.env.Engine, 0, &spec)
		var piped []bool
		for _, at := range reader.cursors {
			piped = append(piped, at.piped)
		}
		if fmt.Sprint(piped) != want {
			t.Errorf("by key %v: %v", byKey, piped)
		}
	}
}
