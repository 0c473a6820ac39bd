package query

// The measures that have an order or keep their values, against a model that keeps every message.

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Further slots of a message's values.
const (
	slotID      = slotNumber + 1 + iota // unique
	slotCounted                         // true or null
)

// keepingOver is a query of those measures over a table.
func keepingOver(t testing.TB, window string, table *[][]Value) *Query {
	q := modelQuery(t, window, 50, table)
	for len(q.fields.paths) <= slotCounted {
		q.fields.paths = append(q.fields.paths, Path{"more"})
	}
	q.measures = nil
	add := func(call AggregateCall, places ...int) {
		q.measures = append(q.measures, newCallMeasure(&call, places))
	}
	for _, name := range []string{"var_samp", "stddev_pop", "quantile_cont", "quantile_disc"} {
		add(AggregateCall{Name: name, Fraction: 0.375}, slotNumber)
	}
	order := []SortKey{{Expr: logTime(0), Descending: true}, {Expr: logTime(0)}}
	for _, name := range []string{"first", "last", "list"} {
		add(AggregateCall{Name: name, Order: order}, slotAny, slotTime, slotID, slotCounted)
	}
	add(AggregateCall{Name: "string_agg", Order: order, Separator: "; "}, slotID, slotTime, slotID, slotCounted)
	add(AggregateCall{Name: "list_distinct", Order: order[:1]}, slotRank, slotRank, slotCounted)
	add(AggregateCall{Name: "string_agg_distinct", Separator: "/"}, slotTime, slotCounted)
	return q
}

func keepingValues(rng *rand.Rand, ts int64) []Value {
	values := callValues(rng, ts, 2)
	values[slotRank] = pick(rng, NullValue(), Value{}, IntValue(rng.Int64N(10)), NumberValue([]byte("1.0")))
	return append(values, IntValue(rng.Int64()), pick(rng, BoolValue(true), BoolValue(true), NullValue()))
}

func ratioOf(v Value) *big.Rat {
	r, _ := new(big.Rat).SetString(string(v.AppendJSON(nil)))
	return r
}

func floatOf(r *big.Rat) Value {
	f, _ := r.Float64()
	return FloatValue(f)
}

// modelOfNumbers goes by the definitions, in fractions.
func modelOfNumbers(m *measure, messages [][]Value) Value {
	var all []*big.Rat
	mean, squares := new(big.Rat), new(big.Rat)
	for _, values := range messages {
		if v := values[m.place]; v.isNumber() {
			all = append(all, ratioOf(v))
			mean.Add(mean, ratioOf(v))
		}
	}
	n := int64(len(all))
	if n == 0 || (n == 1 && m.op == measureVarSamp) {
		return NullValue()
	}
	slices.SortFunc(all, (*big.Rat).Cmp)
	switch m.op {
	case measureQuantileDisc:
		return floatOf(all[int(math.Ceil(float64(n)*m.fraction))-1])
	case measureQuantileCont:
		whole, part := math.Modf(float64(n-1) * m.fraction)
		low, span := all[int(whole)], new(big.Rat).Sub(all[min(int64(whole)+1, n-1)], all[int(whole)])
		return floatOf(span.Add(low, span.Mul(span, new(big.Rat).SetFloat64(part))))
	}
	mean.Quo(mean, big.NewRat(n, 1))
	for _, x := range all {
		x.Sub(x, mean)
		squares.Add(squares, x.Mul(x, x))
	}
	if m.op == measureVarSamp {
		return floatOf(squares.Quo(squares, big.NewRat(n-1, 1)))
	}
	return FloatValue(math.Sqrt(floatOf(squares.Quo(squares, big.NewRat(n, 1))).Float()))
}

// modelOfKeeping returns the result as JSON.
func modelOfKeeping(m *measure, messages [][]Value) string {
	if !m.op.keepsValues() {
		return string(modelOfNumbers(m, messages).AppendJSON(nil))
	}
	messages = slices.DeleteFunc(slices.Clone(messages), func(v []Value) bool { return v[slotCounted].kind <= Null })
	slices.SortFunc(messages, func(x, y []Value) int {
		return cmp.Or(y[slotTime].Order(x[slotTime]), x[slotID].Order(y[slotID]))
	})
	var texts []string
	for _, values := range messages {
		texts = append(texts, string(appendItem(nil, &values[m.place])))
	}
	switch {
	case len(texts) == 0:
		return "null"
	case m.op == measureFirst:
		return string(messages[0][m.place].AppendJSON(nil))
	case m.op == measureLast:
		return string(messages[len(messages)-1][m.place].AppendJSON(nil))
	case m.op == measureList:
		return "[" + strings.Join(texts, ",") + "]"
	case m.op == measureDistinctList: // of digits, and null at the end
		slices.SortFunc(texts, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(b, a)) })
		return "[" + strings.Join(slices.Compact(texts), ",") + "]"
	case m.op == measureDistinctStringAgg:
		slices.Reverse(texts)
		texts = slices.Compact(texts)
	}
	return `"` + strings.Join(texts, m.separator) + `"`
}

func checkKeeping(t *testing.T, q *Query, table [][]Value, rows []callRow) {
	t.Helper()
	windows := modelWindows(&q.window, table)
	if len(rows) != len(windows) {
		t.Fatalf("%d rows, want %d", len(rows), len(windows))
	}
	for _, row := range rows {
		for i := range q.measures {
			want := modelOfKeeping(&q.measures[i], windows[row.name])
			if got := string(row.results[i].AppendJSON(nil)); got != want {
				t.Fatalf("%s: measure %d is %s, want %s", row.name, i, got, want)
			}
		}
	}
}

// An operator, one that is saved, shrunk and adopted, and a batch run that gets the messages in another order all give
// the rows of the model, to the last digit.
func TestKeepingMeasuresFollowTheirModel(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	seeds(t, 24, func(t *testing.T, rng *rand.Rand) {
		var table [][]Value
		q := keepingOver(t, randomWindow(rng), &table)
		w, batch := newTwins(t, rng, q), newAggregation(q)
		w.switchRules()
		eachMs := pick(rng, 0.3, 2, 12)
		var rows [2][]callRow
		for i := range 400 {
			ts := int64(float64(i)/eachMs) - rng.Int64N(min(int64(40/eachMs), 50))
			pushRow(t, &table, keepingValues(rng, ts), w.ops[:]...)
			if rng.IntN(8) == 0 {
				w.disturb()
			} else if rng.IntN(200) == 0 {
				w.replace(q)
			}
			a, b := groupsOf(w.ops[0]), groupsOf(w.ops[1])
			rows[0], rows[1] = append(rows[0], takeRows(a, a.horizon)...), append(rows[1], takeRows(b, b.horizon)...)
			if a.countedBytes() != b.countedBytes() || w.ops[0].StateBytes() != w.ops[1].StateBytes() {
				t.Fatalf("%d bytes are counted, but with restarts %d", a.countedBytes(), b.countedBytes())
			}
		}
		for _, i := range rng.Perm(len(table)) {
			batch.add(table[i], table[i][slotTime].Int())
		}
		for id := range batch.groups.count {
			batch.schedule(id)
		}
		want := takeRows(batch, math.MaxInt64)
		checkKeeping(t, q, table, want)
		for i, op := range w.ops {
			a := groupsOf(op)
			if got := sortedRows(append(rows[i], takeRows(a, math.MaxInt64)...)); !slices.Equal(got, sortedRows(want)) {
				t.Fatalf("operator %d gives\n%s", i, strings.Join(got, "\n"))
			}
			if left := a.cells.collected(); left.counted != 0 || left.saved != 0 {
				t.Errorf("without cells, there is still %+v", left)
			}
		}
	})
}

// OVER asks for the result after each row.
func TestResultsLeaveTheirStateUsable(t *testing.T) {
	var table [][]Value
	q, rng := keepingOver(t, `"type":"session","gap_ms":1000`, &table), rand.New(rand.NewPCG(1, 2))
	a := newAggregation(q)
	for i := range 100 {
		table = append(table, keepingValues(rng, int64(i)))
		table[i][slotGroup] = IntValue(1)
		a.add(table[i], int64(i))
		for j := range q.measures {
			got, _ := a.result([]int32{0}, j)
			if want := modelOfKeeping(&q.measures[j], table); string(got.AppendJSON(nil)) != want {
				t.Fatalf("row %d: measure %d is %s, want %s", i, j, got.AppendJSON(nil), want)
			}
		}
	}
}

func TestKeepingMeasuresAtTheEdges(t *testing.T) {
	for _, c := range []struct{ name, numbers, want string }{
		{"var_samp", "0.1 0.2 0.3", "0.01"},
		{"var_samp", "1700000000000000001 1700000000000000002 1700000000000000003", "1"},
		{"var_pop", "7", "0"},
		{"var_pop", "1e-9999 2 1e999", "1"},
		{"stddev_pop", "5e-324 1e150", "5e+149"},
		{"var_pop", "-1e308 1e308", "too large"},
		{"quantile_cont", "0.1 0.2", "0.15"},
		{"quantile_cont", "-1.7e308 1.7e308", "0"},
		{"quantile_cont", "-0.0", "0"},
		{"quantile_disc", "4 3 2 1", "2"},
		// Without an order, they go by that of their arrival.
		{"first", "2 1 3", "2"},
		{"last", "2 3 1", "1"},
		{"list", "2 3 1", "[2,3,1]"},
	} {
		a := aggregationOf(AggregateCall{Name: c.name, Fraction: 0.5})
		for _, v := range numbersOf(c.numbers) {
			a.add([]Value{v, v}, 0)
		}
		v, fits := a.result([]int32{0}, 0)
		if got := string(v.AppendJSON(nil)); fits != (c.want != "too large") || (fits && got != c.want) {
			t.Errorf("%s(%s) is %s, want %s", c.name, c.numbers, got, c.want)
		}
	}
}

// A large cell is saved in small pieces, MemoryBytes knows its size, and Shrink gives it back.
func TestLargeKeepingMeasures(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	for _, groups := range []int{1, 10_000} {
		var table [][]Value
		q := keepingOver(t, `"size_ms":10`, &table)
		empty, _ := heapNow()
		op := operatorOf(t, q)
		push := func(ms int64, i int) {
			table = table[:0]
			text, n := StringValue(fmt.Appendf(nil, "user-%06d", i)), IntValue(int64(i*7919%50_000))
			pushRow(t, &table, []Value{IntValue(ms), IntValue(int64(i % groups)), text, n, n, n, BoolValue(true)}, op)
		}
		for i := range 50_000 {
			push(1, i)
		}
		for range 2 {
			if live, _ := heapNow(); math.Abs(float64(op.MemoryBytes())/float64(live-empty)-1) > 0.1 {
				t.Errorf("%d groups: MemoryBytes is %d, and the heap has %d", groups, op.MemoryBytes(), live-empty)
			}
			op = reloaded(t, op, q, 1000)
		}
		push(100, 0)
		if rows := takeRows(groupsOf(op), 10); len(rows) != groups {
			t.Errorf("%d rows, want %d", len(rows), groups)
		}
		op.Shrink()
		if op.MemoryBytes() > 32<<10 {
			t.Errorf("%d groups: %d bytes are left", groups, op.MemoryBytes())
		}
	}
}

// FuzzLoadKeeping is FuzzLoad for these measures.
func FuzzLoadKeeping(f *testing.F) {
	var table [][]Value
	q, rng := keepingOver(f, `"type":"hopping","size_ms":20,"advance_ms":10`, &table), rand.New(rand.NewPCG(1, 2))
	q.measures = append(q.measures, newCallMeasure(&AggregateCall{Name: "lag", Back: 2}, []int{slotAny}))
	op := operatorOf(f, q)
	for i := range int64(6) {
		pushRow(f, &table, keepingValues(rng, 3*i), op)
	}
	state := savedWhole(op)
	f.Add(state)
	for i := 0; i < len(state); i += 7 {
		damaged := bytes.Clone(state)
		damaged[i]++
		f.Add(damaged)
	}
	f.Fuzz(func(t *testing.T, state []byte) {
		op := operatorOf(t, q)
		if last, err := op.Load(state); err != nil || !last {
			return
		}
		again := savedWhole(op)
		if last, err := operatorOf(t, q).Load(again); !last || err != nil || len(again) > op.StateBytes() {
			t.Fatalf("it saves %d bytes of at most %d, and loads them: %v", len(again), op.StateBytes(), err)
		}
		table = table[:0]
		pushRow(t, &table, keepingValues(rand.New(rand.NewPCG(1, 2)), 10), op)
		op.Shrink()
		sortedRows(takeRows(groupsOf(op), math.MaxInt64))
	})
}
