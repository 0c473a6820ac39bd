package schema

import (
	"bytes"
	"slices"
	"testing"

	"ayder/query"
	"ayder/query/sql"
)

func TestASelectReadsEachRecordOfAFile(t *testing.T) {
	const schema = `{"type":"record","name":"r","fields":[{"name":"n","type":"int"},{"name":"s","type":"string"}]}`
	messages := []*query.Message{
		{Value: avroFile(schema, 3, []byte("\x02\x02c\x04\x02a\x06\x02c"))},
		{Value: avroFile(schema, 1, []byte("\x08\x02b")), Offset: 1},
	}
	for statement, want := range map[string]string{
		"SELECT *, _offset FROM t LIMIT 2 OFFSET 2":       `{"n":3,"s":"c","_offset":0}{"n":4,"s":"b","_offset":1}`,
		"SELECT n FROM t LIMIT 1":                         `{"n":1}`,
		"SELECT s FROM t ORDER BY s LIMIT 2":              `{"s":"a"}{"s":"b"}`,
		"SELECT sum(n) AS n FROM t GROUP BY s ORDER BY s": `{"n":2}{"n":4}{"n":4}`,
		"SELECT count(DISTINCT s) AS n, min(s) s FROM t":  `{"n":3,"s":"a"}`,
	} {
		s, err := sql.Parse(statement, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		p, err := s.Select.Compile([]query.Format{compile(t, &query.Decode{Type: Avro, Encoding: "container"}, none)})
		if err != nil {
			t.Fatal(err)
		}
		found, err := p.Run(query.Limits{}, nil, slices.Values(messages))
		if err != nil {
			t.Fatal(err)
		}
		if got := bytes.Join(slices.Collect(found.All()), nil); string(got) != want || found.Truncated {
			t.Errorf("%s: got %s, truncated by %q", statement, got, found.TruncatedBy)
		}
	}
}
