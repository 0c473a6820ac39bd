package page

import (
	"testing"

	"ayder/broker"
	"ayder/internal/budget"
	"ayder/internal/record"
)

// compacting is a reader of one section per partition. That of partition 0 is a hole after its first read.
type compacting struct {
	broker.Reader
	sections []record.Section
}

func (r compacting) Read(s record.Stream, _, end uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	visit(r.sections[s.Partition])
	if s.Partition == 0 {
		r.sections[0] = record.Section{Base: end}
	}
	return end, nil
}

type memoryFor int

func (r memoryFor) Fits(size int) bool { return size <= int(r) }

// A stream sends the message at Unfit.Next as a shared chunk, which no filter looks at.
func TestAnEmptyMergeStopsAtTheMessageThatDidNotFit(t *testing.T) {
	message := func(key string, size int) record.Record {
		return record.Record{HasKey: true, Key: []byte(key), Value: make([]byte, size)}
	}
	r := compacting{sections: []record.Section{
		sectionOf(message("mine", 1)), sectionOf(message("other", skippedBytesMax/2), message("mine", 2000)),
	}}
	m := Merge{
		Page:  Page{Limit: 10, Bytes: 1000, Limiter: memoryFor(1000)},
		Parts: []Part{{End: 1}, {Stream: record.Stream{Partition: 1}, End: 2}},
	}
	m.Page.Filter = &Filter{KeyPrefix: []byte("mine")}
	if err := m.Read(new(budget.Buffers), r, true); err != nil || m.Page.Count != 0 || m.Unfit.Next != 1 {
		t.Errorf("%d messages, then %+v: %v", m.Page.Count, m.Unfit, err)
	}
}
