package client

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// seriesEnd has the server's form, which a test in the package api keeps.
const seriesEnd = `{"count":3,"partitions":[` +
	`{"topic":"t","partition":0,"count":1,"next_offset":8,"committed_offset":5,"history":"a.1"},` +
	`{"topic":"u","partition":7,"count":2,"next_offset":2,"committed_offset":null,"history":"a.2"}` +
	`],"truncated":true,"page":"7f","heartbeat_ms":3333,"generation":12}`

func FuzzSeriesEnd(f *testing.F) {
	f.Add([]byte(seriesEnd))
	f.Add([]byte(seriesEnd[:len(seriesEnd)/2]))
	for _, change := range [][2]string{
		{"true", "false"},
		{"true", `true,"resets":[{"topic":"t"}]`},
		{"12}", `12,"revoked":[{"topic":"t"}]}`},
		{`"t"`, `"\u0074"`},
		{`"t"`, "\"\xff\""},
		{`"count":1`, `"count":4294967296`},
		{`"next_offset":8`, `"next_offset":18446744073709551616`},
		{`"next_offset":8`, `"next_offset":8e1`},
	} {
		f.Add([]byte(strings.Replace(seriesEnd, change[0], change[1], 1)))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want page
		if got.decodeSeriesEnd(text) {
			if !json.Valid(text) { // such as a number with a leading zero, which no server writes
				return
			}
			if err := json.Unmarshal(text, &want); err != nil {
				t.Fatal(err)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

func TestTheUsualEndOfAPageIsDecodedWithoutReflection(t *testing.T) {
	allocations := func(end string) float64 {
		body := binaryPage(3, "", end)
		return testing.AllocsPerRun(100, func() {
			var p page
			if err := p.decodeBinary(body); err != nil || len(p.Partitions) != 2 {
				t.Fatalf("%+v, %v", p, err)
			}
		})
	}
	if usual, other := allocations(seriesEnd), allocations(seriesEnd+" "); usual >= other {
		t.Errorf("%v allocations, and %v for another form", usual, other)
	}
}
