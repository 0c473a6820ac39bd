package query

import (
	"fmt"
	"testing"
)

// benchGroups returns a key, an amount and a time for each of so many groups, in no order.
func benchGroups(kind string, count int) [][3]Value {
	all := make([][3]Value, count)
	for i := range all {
		n := i * 7919 % count
		all[i] = [3]Value{IntValue(int64(n)), NumberValue(fmt.Appendf(nil, "%d.99", i%100))}
		if kind == "text" {
			all[i][0] = StringValue(fmt.Appendf(nil, "device-%07d", n))
		}
	}
	return all
}

func countAndSum(w window) *aggregation {
	return newAggregation(&Query{window: w, groups: []named{{place: 0}}, measures: []measure{
		newCallMeasure(&AggregateCall{Name: "count"}, nil), newCallMeasure(&AggregateCall{Name: "sum"}, []int{1}),
	}})
}

func eachGrouping(b *testing.B, counts []int, run func(b *testing.B, rows [][3]Value)) {
	for _, kind := range []string{"text", "integer"} {
		for _, count := range counts {
			b.Run(fmt.Sprint(kind, "/", count), func(b *testing.B) { run(b, benchGroups(kind, count)) })
		}
	}
}

// BenchmarkGrouping is a message of a known group in a batch run.
func BenchmarkGrouping(b *testing.B) {
	eachGrouping(b, []int{300, 1_000_000}, func(b *testing.B, rows [][3]Value) {
		a := countAndSum(window{})
		for i := range rows {
			a.add(rows[i*104729%len(rows)][:], 0)
		}
		for i := 0; b.Loop(); i++ {
			if i == len(rows) {
				i = 0
			}
			a.add(rows[i][:], 0)
		}
	})
}

// BenchmarkClosing is a row of a pipeline's hopping windows, with the one message that it has more than the row before.
func BenchmarkClosing(b *testing.B) {
	eachGrouping(b, []int{300, 100_000}, func(b *testing.B, rows [][3]Value) {
		a := countAndSum(window{size: 5, advance: 1})
		a.continuous = true
		for left, ms := b.N, int64(0); left > 0; ms++ {
			for i := range rows {
				a.add(rows[i][:], ms)
			}
			for a.horizon = ms; a.next().end <= ms; left-- {
				cells := a.cellsOfNext()
				a.result(cells, 0)
				a.result(cells, 1)
				a.closeNext()
			}
		}
	})
}

// A group is in the heap for its first hopping window only.
func TestGroupsAreSortedOnce(t *testing.T) {
	a := countAndSum(window{size: 5, advance: 1})
	a.continuous = true
	for _, row := range benchGroups("text", 1000) {
		a.add(row[:], 10)
	}
	if rows := takeRows(a, 11); len(rows) != 1000 || a.closing.len != 0 {
		t.Errorf("after %d rows, the heap has %d groups", len(rows), a.closing.len)
	}
	if rows := takeRows(a, 20); len(rows) != 4000 || a.groups.count != 0 {
		t.Errorf("after %d more rows, %d groups are left", len(rows), a.groups.count)
	}
}
