package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
)

// groupValue is one of about so many values of a sort. Many begin alike, or differ only beyond a float's digits.
func groupValue(r *rand.Rand, sort, values int) Value {
	n := int64(r.IntN(values) - values/2)
	text := func(format string, args ...any) Value { return StringValue(fmt.Appendf(nil, format, args...)) }
	return [...]func() Value{
		func() Value { return IntValue(n) },
		func() Value { return IntValue(1<<62 + n) },
		func() Value { return UintValue(math.MaxUint64 - uint64(n*n)) },
		func() Value { return FloatValue(float64(n) / 8) },
		func() Value { return NumberValue(fmt.Appendf(nil, "%d.0000000000000000000%d", n%3, n*n)) },
		func() Value { return NumberValue(fmt.Appendf(nil, "%de400", n)) },
		func() Value { return text("%x", n) },
		func() Value { return text("%s", strings.Repeat("\x00", int(n*n%20))) },
		func() Value { return text("%s%d", strings.Repeat("long", int(30+n%4)), n) },
		func() Value { return text("2024-03-10T%02d:00:%02d+0%d:00", 10+n%3, n*n%60, n*n%4) },
		func() Value { return text("2024-03-10T0%d", n*n) },
		func() Value { return TimeAt(n/4, n*n%4) },
		func() Value { return DurationValue(n, 0) },
		func() Value { return BytesValue(fmt.Append(nil, n)) },
		func() Value { return JSONValue(fmt.Appendf(nil, "[%d]", n)) },
		func() Value { return BoolValue(n > 0) },
		NullValue,
	}[sort%17]()
}

func TestGroupsComeOnceAndInTheOrderOfTheirValues(t *testing.T) {
	for round := range 40 {
		seed := rand.Uint64()
		r := rand.New(rand.NewPCG(seed, 0))
		q := &Query{measures: []measure{newCallMeasure(&AggregateCall{Name: "count"}, nil)}}
		var columns [][3]int // the first sort, how many sorts, and how many values
		for place := range 1 + round%3 {
			q.groups = append(q.groups, named{place: place})
			columns = append(columns, [3]int{r.IntN(17), 1 + r.IntN(2)*r.IntN(17), 1 << r.IntN(14)})
		}
		a, row, want := newAggregation(q), make([]Value, len(columns)), map[string]uint64{}
		for range 1000 {
			for i, c := range columns {
				row[i] = groupValue(r, c[0]+r.IntN(c[1]), c[2])
			}
			a.add(row, 0)
			a.setKey(row)
			want[string(a.key)]++
		}
		var last []byte
		for g, cells := range a.batchRows(func() {}) {
			key := a.keys.get(g.key)
			count, _ := a.result(cells, 0)
			if count.bits != want[string(key)] || (last != nil && !keyBefore(last, key)) {
				t.Fatalf("seed %d: %q comes after %q, with %d rows", seed, key, last, count.bits)
			}
			delete(want, string(key))
			last = key
		}
		if len(want) > 0 {
			t.Fatalf("seed %d: %d groups are missing", seed, len(want))
		}
	}
}

func TestManyGroupsAreFoundAgainAndSortedWithPauses(t *testing.T) {
	const count = 10 * indexSlots
	a, rows := countAndSum(window{}), benchGroups("text", count)
	for i := range 2 * count {
		a.add(rows[i%count][:], 0)
	}
	if a.plain.len != count || a.index.bytes < 8*count || a.index.bytes > 24*count {
		t.Errorf("%d groups, with an index of %d bytes", a.plain.len, a.index.bytes)
	}
	pauses, n := 0, 0
	for g := range a.batchRows(func() { pauses++ }) {
		if got := leadingText(a.keys.get(g.key)); string(got) != fmt.Sprintf("device-%07d", n) {
			t.Fatalf("group %d is %s", n, got)
		}
		n++
	}
	if pauses < count/pacedItems {
		t.Errorf("%d pauses", pauses)
	}
}

func TestPendingRowsAreAddedInTheirOrder(t *testing.T) {
	call := func(name string, slots ...int) measure { return newCallMeasure(&AggregateCall{Name: name}, slots) }
	q := &Query{groups: []named{{place: 0}}, measures: []measure{
		call("count"), call("sum", 1), call("max", 2), call("arg_max", 2, 3),
	}}
	atOnce, pending := newAggregation(q), newAggregation(q)
	r, text := rand.New(rand.NewPCG(1, 2)), make([]byte, 2*pendingRowBytes)
	for i := range pendingGroupsMin + 5000 {
		group, size := i, 8
		if i > pendingGroupsMin {
			group, size = pendingGroupsMin-50+r.IntN(100), 8+r.IntN(40)/39*pendingRowBytes
		}
		copy(text, fmt.Sprintf("%08d", r.IntN(1e8))) // as a decoder reuses its buffer
		row := []Value{
			IntValue(int64(group)), FloatValue(math.Ldexp(r.NormFloat64(), r.IntN(200))), StringValue(text[:size]),
			IntValue(int64(r.IntN(2))),
		}
		atOnce.add(row, 0)
		pending.addPlain(row, [][]int{nil, {1}, {2}, {2, 3}})
	}
	results := func(a *aggregation) (b []byte) {
		for _, cells := range a.batchRows(func() {}) {
			for i := range q.measures {
				v, _ := a.result(cells, i)
				b = append(v.AppendJSON(b), ' ')
			}
		}
		return b
	}
	if pending.pending == nil || string(results(pending)) != string(results(atOnce)) {
		t.Error("the results differ")
	}
}
