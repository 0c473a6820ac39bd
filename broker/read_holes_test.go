package broker

import (
	"fmt"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

// sparseLog has one message at each of its offsets, and then fails with err.
type sparseLog struct {
	Reader
	offsets []uint64
	err     error
}

func (l sparseLog) Read(s record.Stream, at, end uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	for _, o := range l.offsets {
		if o >= at && o < end {
			at = o + 1
			if !visit(record.Section{Stream: s, Base: o, Count: 1}) {
				return at, nil
			}
		}
	}
	return at, l.err
}

func TestOnlyHolesOfCompactedTopicsAreReadAsGaps(t *testing.T) {
	for _, c := range []struct {
		compact bool
		err     error
		want    string // base+count of each section
	}{
		{false, nil, "2+1 3+1 6+1 "},
		{true, nil, "2+0 2+1 3+1 6+0 6+1 9+0 "},
		{true, ErrCold, "2+0 2+1 3+1 6+0 6+1 "},
	} {
		e, b := engine.New(engine.Config{}), record.NewBatch()
		spec := engine.TopicSpec{Name: "t", Partitions: 1, Compaction: engine.Compaction{On: c.compact}}
		if _, err := e.Shard(0).Catalogue().CreateTopic(b, spec); err != nil {
			t.Fatal(err)
		}
		b.Seal(record.Header{Index: 1, Kind: record.KindBatch}, 0)
		if err := e.ApplyReplay(b.Frame()); err != nil {
			t.Fatal(err)
		}
		r, got := newTopicReader(e, sparseLog{offsets: []uint64{2, 3, 6}, err: c.err}, nil, nil), ""
		_, err := r.Read(record.Stream{Topic: 1}, 0, 9, true, func(sec record.Section) bool {
			got += fmt.Sprintf("%d+%d ", sec.Base, sec.Count)
			return true
		})
		if got != c.want || err != c.err {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
