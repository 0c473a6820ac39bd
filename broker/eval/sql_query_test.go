package eval

import (
	"strings"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/query"
)

func TestSQLWarnsOfMessagesThatWereDeletedDuringItsScan(t *testing.T) {
	f := newStore(t, 1, "t")
	f.produceTo("t", 0, timed(0, 10)...)
	statement, err := ParseStatement("SELECT count(*) FROM t", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	in, err := NewInput(statement.Sources()[0], f.topic("t"))
	if err != nil {
		t.Fatal(err)
	}
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Floors().CutBefore(b, f.topic("t").Partition(0), engine.Mark{Offset: 10})
	})
	task := &Task{Inputs: []Input{in}}
	s := &scan{Input: &task.Inputs[0], engine: f.env.Engine, reader: new(countingReader), page: new(scanPage)}
	for range s.all() {
		t.Fatal("a deleted message was read")
	}
	warnings := (&SQLQuery{Statement: statement}).warnings(task, new(query.Rows))
	if s.err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], `"t" were deleted`) {
		t.Errorf("the warnings are %q: %v", warnings, s.err)
	}
}
