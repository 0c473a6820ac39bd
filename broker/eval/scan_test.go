package eval

import (
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// scatteredReader has a section for each offset.
type scatteredReader struct {
	Reader
	reading bool
}

func (r *scatteredReader) Read(
	s record.Stream, offset, end uint64, _ bool, visit func(record.Section) bool,
) (uint64, error) {
	r.reading = true
	defer func() { r.reading = false }()
	body := new(record.Record).AppendTo(nil)
	for more := true; more && offset < end; offset++ {
		more = visit(record.Section{Type: record.SectionRecords, Stream: s, Base: offset, Count: 1, Body: body})
	}
	return offset, nil
}

func TestAScatteredPageIsReadInTurns(t *testing.T) {
	reader, pauses := &scatteredReader{}, 0
	s := scan{reader: reader, pause: func() {
		pauses++
		if reader.reading {
			t.Error("a pause in the middle of a read")
		}
	}}
	var p scanPage
	at := extent{end: 5000}
	testkit.Must(t, s.fill(&p, &at, scanPageMessages, scanPageBytes))
	if len(p.messages) != scanPageMessages || at.next != scanPageMessages || pauses < 10 {
		t.Errorf("%d messages up to %d, with %d pauses", len(p.messages), at.next, pauses)
	}
}
