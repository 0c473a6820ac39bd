package api

import (
	"maps"
	"slices"
	"testing"
)

func TestLagCountsPartitionsWithoutACommit(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		for p := range 3 {
			f.put(p, "0", "1", "2")
		}
		f.join("g", "a", "t")
		f.call("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":3}`)
		f.call("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
		_, list := f.call("GET", "/broker/groups", "")
		_, one := f.call("GET", "/broker/groups/g", "")
		listed := list["groups"].([]any)[0].(map[string]any)
		if listed["lag"] != 5.0 || listed["partitions"] != 3.0 || one["lag"] != 5.0 {
			t.Errorf("listed as %v, described as %v", listed, one)
		}
		series := f.metric("ayder_group_lag_messages")
		if !slices.Equal(slices.Sorted(maps.Values(series)), []string{"0", "2", "3"}) {
			t.Error(series)
		}
	})
}
