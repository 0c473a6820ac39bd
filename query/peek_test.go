package query_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/sql"
	"ayder/test/testkit"
)

// countingFormat is JSON that counts how often it is decoded.
type countingFormat struct {
	query.Format
	decodes *int
}

func (f countingFormat) NewDecoder(paths []query.Path) query.Decoder {
	return countingDecoder{f.Format.NewDecoder(paths), f.decodes}
}

type countingDecoder struct {
	query.Decoder
	decodes *int
}

func (d countingDecoder) Decode(b []byte, dst []query.Value) error {
	*d.decodes++
	return d.Decoder.Decode(b, dst)
}

// peekedEvents have escapes, and a few are odd. Their offsets have gaps, as in a compacted topic.
func peekedEvents(n int) (all []query.Message) {
	r, offset := rand.New(rand.NewPCG(1, 2)), uint64(0)
	for i := range n {
		value := fmt.Sprintf(`{"at":%d,"k":%d,"user":{"name":"\u00e9%d"},"tags":["a",%d],"note":""}`,
			1_780_000_000_000+100*i, r.IntN(5), r.IntN(9), i)
		switch r.IntN(100) {
		case 0:
			value = value[:20]
		case 1:
			value = `{"k":1}`
		case 2:
			value = strings.Replace(value, `\u00e9`, strings.Repeat("long", 2000), 1)
		case 3:
			offset += 7
		}
		offset++
		all = append(all, query.Message{Offset: offset, TimeMs: 1_780_000_000_000, Value: []byte(value)})
	}
	return all
}

// runPeeking asks the clocks as far ahead as a merge does. It returns all that can be seen of the run.
func runPeeking(t *testing.T, statement string, events []query.Message, keeps bool) (seen []string, decodes int) {
	s, err := sql.Parse("CREATE PIPELINE p INTO out AS "+statement, nil, 0)
	testkit.Must(t, err)
	sources := len(s.Select.Tables())
	p, err := s.Select.Compile(slices.Repeat([]query.Format{countingFormat{query.JSONFormat(), &decodes}}, sources))
	testkit.Must(t, err)
	op, err := p.Operator(nil)
	testkit.Must(t, err)
	const pageBytes = 32 << 10
	peeked := make([]*query.Peeked, sources)
	for i := 0; keeps && i < sources; i++ {
		peeked[i] = query.NewPeeked(pageBytes)
	}
	var page []byte
	get := func(source, i int) *query.Message {
		m := events[i]
		page = append(page[:0], m.Value...)
		m.Value = page
		peeked[source].Attach(&m)
		return &m
	}
	for ahead := range len(events) + query.PeekedMessages - 1 {
		for source := range sources {
			if ahead < len(events) {
				ms, ok := query.AsWindowed(op).Clock(source)(get(source, ahead))
				seen = append(seen, fmt.Sprint(ms, ok))
			}
			if i := ahead - query.PeekedMessages + 1; i >= 0 {
				m := get(source, i)
				m.Clocked, m.EventMs = true, 1_780_000_000_000+100*int64(i)
				testkit.Must(t, op.Push(source, m, func(row query.Row) { seen = append(seen, string(row.JSON)) }))
				seen = append(seen, fmt.Sprint(op.Dropped()))
			}
		}
	}
	if n := peeked[0].MemoryBytes(); n > pageBytes {
		t.Errorf("%s: the values take %d bytes", statement, n)
	}
	return append(seen, op.(query.Warner).Warnings()...), decodes / sources
}

func TestAStatementTakesTheValuesThatItsClockHasFound(t *testing.T) {
	const (
		window = " GROUP BY k, TUMBLE(at, INTERVAL '1 second')"
		join   = " FROM t a JOIN t b ON a.k = b.k AND b.at BETWEEN a.at AND a.at + INTERVAL '1 second'"
	)
	events := peekedEvents(600)
	for statement, once := range map[string]bool{
		"SELECT k, list(user.name) AS l, max(note) AS n, max(nme) AS m FROM t" + window: true,
		"SELECT k, list(n) AS l FROM (SELECT k, at, user.name AS n FROM t)" + window:    true,
		"SELECT a.user.name, b.tags, b._offset" + join:                                  true,

		"SELECT k, list(tags[2]) AS l, max(value) AS v FROM t" + window: false,
		"SELECT a.*, b.*" + join: false,
	} {
		want, twice := runPeeking(t, statement, events, false)
		got, decodes := runPeeking(t, statement, events, true)
		if !slices.Equal(got, want) || !slices.ContainsFunc(got, func(s string) bool { return s[0] == '{' }) {
			t.Errorf("%s:\n got %.3000s\nwant %.3000s", statement, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if twice != 2*len(events) || (once && decodes > len(events)*4/3) {
			t.Errorf("%s: %d messages are decoded %d times, and else %d", statement, len(events), decodes, twice)
		}
	}
}
