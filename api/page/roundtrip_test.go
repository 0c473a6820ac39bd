package page

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ayder/api/ndjson"
	"ayder/internal/record"
)

func TestRandomMessagesComeBackFromEnvelopes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) []byte { return []byte(from[random.IntN(len(from))]) }
	data := func() []byte { return pick("", "null", "/w==", "\xff", "\x00\n\"", "é\ufffd", `{ "a":1}`) }
	for i := range 1000 {
		m := record.Record{TimeMs: random.Uint64N(1 << 63), Null: random.IntN(4) == 0, HasKey: random.IntN(2) == 0}
		if !m.Null {
			m.Value = data()
		}
		if m.HasKey {
			m.Key = data()
		}
		var names [][]byte
		for range random.IntN(4) {
			names = append(names, pick("", "a", "A", "a_b64", "é"))
		}
		for n := range random.IntN(2) * random.IntN(40) {
			names = append(names, fmt.Append(nil, "h", n))
		}
		for _, name := range names {
			m.Headers = record.AppendHeader(m.Headers, name, data())
		}
		pg := Page{Source: Source{Style: Style{Base64: i%2 == 0}}}
		pg.namePartition()
		line := pg.appendMessage(nil, 0, &m)
		lines, err := ndjson.Read(line, true, len(line))
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if got, want := contentOf(&lines.Envelopes[0]), contentOf(&m); got != want {
			t.Fatalf("%s\ngot  %s\nwant %s", line, got, want)
		}
	}
}

func contentOf(m *record.Record) string {
	return fmt.Sprintf("%d %t %q %t %q %q", m.TimeMs, m.HasKey, m.Key, m.Null, m.Value, m.Headers)
}
