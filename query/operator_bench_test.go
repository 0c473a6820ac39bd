package query

import (
	"strconv"
	"testing"
)

// BenchmarkEventTime is a pipeline whose sessions close, or whose messages mostly find no partner.
func BenchmarkEventTime(b *testing.B) {
	const join = `{` + joinSources + `,"on":{"left_key":"k","right_key":"k"},"window":{"size_ms":1000}`
	for _, c := range []struct {
		name string
		of   definition
	}{
		{"sessions", compiled(b, `"window":{"type":"session","gap_ms":1000},`+deviceMeasures)},
		{"inner", mustJoin(b, join+`}`)},
		{"full", mustJoin(b, join+`,"join":{"type":"full"}}`)},
	} {
		b.Run(c.name, func(b *testing.B) {
			op := operatorOf(b, c.of)
			if u, ok := op.(interface{ Upgrade() bool }); ok {
				u.Upgrade()
			}
			b.ReportAllocs()
			var m Message
			for i := range b.N {
				key := i
				if i%10 == 1 {
					key--
				}
				m.Offset, m.TimeMs = uint64(i), uint64(i)
				m.Value = append(strconv.AppendInt(append(m.Value[:0], `{"n":1,"k":`...), int64(key), 10), '}')
				if err := op.Push(i%2, &m, func(Row) {}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
