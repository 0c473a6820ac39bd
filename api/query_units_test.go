package api

import "testing"

func TestRangesInAnotherUnitAreRefused(t *testing.T) {
	f := badInputFixture(t)
	for bound, part := range map[string]string{
		`"from_ts_ms":1710057600`: "seconds", `"from_ts_ms":1710057600000000`: "microseconds",
		`"to_ts_ms":1710057600`: "to_ts_ms",
	} {
		source := `{"topic":"t",` + bound + `}`
		for path, body := range map[string]string{
			"/broker/search":    source,
			"/broker/query":     `{"source":` + source + `}`,
			"/broker/pipelines": `{"name":"units","into":"out","query":{"source":` + source + `}}`,
		} {
			f.refused("POST", path, body).want(t, path+" "+bound, 400, "bad_query", part)
		}
	}
}
