package schema

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"

	"ayder/query"
	"ayder/query/sql"
	"ayder/test/testkit"
)

func TestStatementsReadMapsTimesOfDayAndInfinities(t *testing.T) {
	const (
		avro = `t WITH (format = 'avro', schema = '{"type":"record","name":"R","fields":[
			{"name":"m","type":{"type":"map","values":"int"}}, {"name":"a","type":{"type":"array","items":"int"}},
			{"name":"t","type":{"type":"int","logicalType":"time-millis"}}, {"name":"x","type":"double"}]}')`
		proto = `t WITH (format = 'protobuf', message = 'R',
			schema = 'syntax = "proto3"; message R { map<int32, int32> m = 1; repeated int32 a = 2; }')`
	)
	// m is {1: 10, 2: 20}, a is [3, 4], and t is 08:00.
	inAvro := binary.LittleEndian.AppendUint64(
		[]byte("\x04\x021\x14\x022\x28\x00\x04\x06\x08\x00\x80\xd0\xbb\x1b"), math.Float64bits(math.Inf(1)))
	inProto := []byte("\x0a\x04\x08\x01\x10\x0a\x0a\x04\x08\x02\x10\x14\x12\x02\x03\x04")
	for _, c := range []struct {
		statement string
		message   []byte
		want      string
	}{
		{"SELECT m[2] AS m, a[2] AS a FROM " + avro, inAvro, `[{"m":20,"a":4}] []`},
		{"SELECT m[2] AS m, a[2] AS a FROM " + proto, inProto, `[{"m":20,"a":4}] []`},
		{"SELECT t = '8:00' AND t BETWEEN '07:00' AND TIME '08:00' AS t FROM " + avro, inAvro, `[{"t":true}] []`},
		{
			"SELECT max(x) AS x FROM " + avro, inAvro,
			`[{"x":null}] [x has an unusable value in 1 row, which counts as null: it is infinite, or not a number]`,
		},
	} {
		s, err := sql.Parse(c.statement, nil, 0)
		testkit.Must(t, err)
		format, err := Compile(s.Select.From[0].Decode, nil)
		testkit.Must(t, err)
		p, err := s.Select.Compile([]query.Format{format})
		testkit.Must(t, err)
		rows, err := p.Run(query.Limits{}, nil, slices.Values([]*query.Message{{Value: c.message}}))
		testkit.Must(t, err)
		if got := fmt.Sprintf("%s %s", slices.Collect(rows.All()), rows.Warnings); got != c.want {
			t.Errorf("%.60s gives %s, want %s", c.statement, got, c.want)
		}
	}
}
