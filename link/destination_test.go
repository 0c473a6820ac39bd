package link

import (
	"errors"
	"testing"

	"ayder/broker/problem"
	"ayder/internal/record"
)

func pageOf(count uint32) *Page {
	return &Page{Sender: Sender{"l", "h", 1, nil}, Parts: []Part{{Count: count}}}
}

func TestAPageHoldsOnlyWhatAProducerCouldWrite(t *testing.T) {
	good := (&record.Record{Value: []byte("v")}).AppendTo(nil)
	bad := map[string][]byte{"missing": nil, "torn": good[:len(good)-1], "surplus": append(good, 0)}
	for name, m := range map[string]record.Record{
		"dead letter":       {Letter: true},
		"idempotency key":   {HasIdem: true, Idem: []byte("i")},
		"hidden key":        {Key: []byte("k")},
		"null with a value": {Null: true, Value: []byte("v")},
		"negative time":     {TimeMs: 1 << 63},
		"far delivery":      {DeliverAtMs: 1 << 62},
		"torn header":       {Headers: []byte{1}},
		"many headers":      {Headers: make([]byte, 6*2000)},
		"binary name":       {Headers: record.AppendHeader(nil, []byte{0xff}, nil)},
	} {
		bad[name] = m.AppendTo(nil)
	}
	for name, records := range bad {
		if _, err := pageOf(1).copies(records, false); !errors.Is(err, problem.BadPage) {
			t.Errorf("%s: %v", name, err)
		}
	}
	twice := pageOf(1)
	twice.Parts = append(twice.Parts, Part{})
	if _, err := twice.copies(good, false); !errors.Is(err, problem.BadPage) {
		t.Errorf("a writer moves twice: %v", err)
	}
}

// What is appended on a loop must be exactly what memory was reserved for.
func FuzzPage(f *testing.F) {
	m := record.Record{Value: []byte("v"), Headers: record.AppendHeader(nil, []byte(hopsHeader), []byte("2"))}
	f.Add(m.AppendTo(m.AppendTo(pageOf(2).Encode())))
	f.Fuzz(func(t *testing.T, b []byte) {
		pg, err := DecodePage(b)
		if err != nil {
			return
		}
		copies, _ := pg.copies(pg.records, false)
		for _, c := range copies {
			for i := range c.Count {
				c.Bytes -= c.Next(i).Size()
			}
			if c.Bytes != 0 {
				t.Fatalf("the size is off by %d", c.Bytes)
			}
		}
	})
}
