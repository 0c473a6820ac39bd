package query

// The measures that only SQL has, against a model that keeps every message.

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// The slots of a message's values.
const (
	slotTime = iota
	slotGroup
	slotAny
	slotRank
	slotNumber
)

var modelCalls = []struct {
	AggregateCall
	places []int
}{
	{AggregateCall{Name: "count_distinct"}, []int{slotAny}},
	{AggregateCall{Name: "arg_min"}, []int{slotAny, slotRank}},
	{AggregateCall{Name: "approx_quantile", Fraction: 0.5}, []int{slotNumber}},
	{AggregateCall{Name: "count_distinct"}, []int{slotNumber}},
	{AggregateCall{Name: "arg_max"}, []int{slotAny, slotRank}},
	{AggregateCall{Name: "approx_quantile", Fraction: 0.875}, []int{slotNumber}},
	{AggregateCall{Name: "max"}, []int{slotRank}},
}

// callsOver is a query of modelCalls over a table.
func callsOver(t testing.TB, window string, table *[][]Value) *Query {
	q := modelQuery(t, window, 50, table)
	q.measures = nil
	for _, c := range modelCalls {
		q.measures = append(q.measures, newCallMeasure(&c.AggregateCall, c.places))
	}
	return q
}

// pushRow adds a row to the table, and gives it to operators. Their rows stay pending.
func pushRow(t testing.TB, table *[][]Value, values []Value, ops ...Operator) {
	*table = append(*table, values)
	for _, op := range ops {
		op.(Flusher).PauseWhen(func() bool { return true })
		m := &Message{Value: binary.LittleEndian.AppendUint32(nil, uint32(len(*table)-1))}
		if err := op.Push(0, m, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// callRow is the results of one window of one group.
type callRow struct {
	name    string
	results []Value
}

func (r callRow) String() string {
	b := []byte(r.name)
	for _, v := range r.results {
		b = v.AppendJSON(append(b, ' '))
	}
	return string(b)
}

func rowName(key []byte, start, end int64) string { return fmt.Sprintf("%q %d %d", key, start, end) }

// takeRows closes the windows that end by ms.
func takeRows(a *aggregation, ms int64) (rows []callRow) {
	for g := a.next(); g != nil && g.end <= ms; g = a.next() {
		row, cells := callRow{name: rowName(a.keys.get(g.key), g.start, g.end)}, a.cellsOfNext()
		for i := range a.q.measures {
			v, _ := a.result(cells, i)
			row.results = append(row.results, v.clone())
		}
		rows = append(rows, row)
		a.closeNext()
	}
	return rows
}

func groupsOf(op Operator) *aggregation { return op.(*queryOperator).groups }

func sortedRows(rows []callRow) (texts []string) {
	for _, row := range rows {
		texts = append(texts, row.String())
	}
	slices.Sort(texts)
	return texts
}

// callValues has ranks that tie, and values that are equal but look different.
func callValues(rng *rand.Rand, ts int64, groups int) []Value {
	long := bytes.Repeat([]byte{'a' + byte(rng.IntN(3))}, rng.IntN(3)*ownTextMax)
	value := pick(rng, Value{}, NullValue(), IntValue(rng.Int64N(50)), FloatValue(float64(rng.IntN(100))/2),
		NumberValue(fmt.Appendf(nil, "%d.50", rng.IntN(50))), StringValue(fmt.Append(nil, rng.IntN(50))),
		StringValue(long), BytesValue(long), BoolValue(true), TimeAt(1, 0), LocalTimeAt(1, 0), DurationValue(1, 5e8),
		StringValue([]byte("1.5s")), JSONValue([]byte(`{"a":1,"b":2}`)), JSONValue([]byte(`{"b":2.0, "a":1}`)),
		NumberValue([]byte("123456789012345678901234567890")), FloatValue(1e30))
	rank := pick(rng, NullValue(), TimeAt(rng.Int64N(3), 0), LocalTimeAt(rng.Int64N(3), 0), IntValue(rng.Int64N(2)),
		NumberValue(fmt.Appendf(nil, "%d.0", rng.IntN(2))))
	number := pick(rng, Value{}, StringValue([]byte("7")), IntValue(0), FloatValue(math.Copysign(0, -1)),
		IntValue(rng.Int64N(1000)), FloatValue(rng.NormFloat64()*10), FloatValue(math.Exp(rng.NormFloat64())),
		NumberValue(fmt.Appendf(nil, "-%d.25", 1+rng.IntN(100))))
	keys := []Value{DurationValue(1, 5e8), StringValue([]byte("1.5s")), IntValue(rng.Int64N(99))}
	return []Value{IntValue(ts), keys[rng.IntN(groups)], value, rank, number}
}

// modelWindows returns the messages of each row, in the order of their arrival.
func modelWindows(w *window, table [][]Value) map[string][][]Value {
	rows, times := map[string][][]Value{}, map[string][]int64{}
	for _, values := range table {
		key := string(appendGroupKey(nil, values[slotGroup]))
		times[key] = append(times[key], values[slotTime].Int())
	}
	for _, all := range times {
		slices.Sort(all)
	}
	for _, values := range table {
		key, ts := appendGroupKey(nil, values[slotGroup]), values[slotTime].Int()
		for start := ts - w.size + 1; start <= ts && !w.sessions(); start++ {
			if start%w.advance == 0 {
				name := rowName(key, start, start+w.size)
				rows[name] = append(rows[name], values)
			}
		}
		if w.sessions() {
			all := times[string(key)]
			first := slices.Index(all, ts)
			last := first
			for first > 0 && all[first]-all[first-1] < w.size {
				first--
			}
			for last+1 < len(all) && all[last+1]-all[last] < w.size {
				last++
			}
			name := rowName(key, all[first], all[last]+w.size)
			rows[name] = append(rows[name], values)
		}
	}
	return rows
}

// modelResult returns a measure of some messages, and by what part of it a result may differ.
func modelResult(m *measure, messages [][]Value) (v Value, tolerance float64) {
	messages = slices.DeleteFunc(slices.Clone(messages), func(values []Value) bool {
		v := values[m.place]
		return v.kind <= Null || values[m.rank].kind <= Null || (m.op == measureQuantile && !v.isNumber())
	})
	byRank := func(x, y []Value) int { return x[m.rank].Order(y[m.rank]) }
	isNumber := func(values []Value) bool { return values[m.rank].isNumber() }
	if m.op.sign() != 0 && slices.ContainsFunc(messages, isNumber) { // then the times are unusable
		messages = slices.DeleteFunc(messages, func(values []Value) bool { return !isNumber(values) })
	}
	if m.op == measureArgMax { // of equal ranks, the last one wins
		slices.Reverse(messages)
	}
	switch {
	case m.op == measureCountDistinct:
		keys := map[string]bool{}
		for _, values := range messages {
			v := values[m.place]
			if v.kind == JSON {
				v.text = new(canonicalizer).of(v.text)
			}
			keys[string(appendGroupKey(nil, v))] = true
		}
		return IntValue(int64(len(keys))), 0
	case len(messages) == 0:
		return NullValue(), 0
	case m.op == measureArgMin:
		return slices.MinFunc(messages, byRank)[m.place], 0
	case m.op != measureQuantile:
		return slices.MaxFunc(messages, byRank)[m.place], 0
	case len(messages) > quantileExactMax:
		tolerance = quantileError
	}
	slices.SortFunc(messages, byRank)
	return messages[int(math.Ceil(float64(len(messages))*m.fraction))-1][m.place], tolerance
}

func isNear(got, want Value, tolerance float64) bool {
	if !got.isNumber() || !want.isNumber() {
		return bytes.Equal(got.AppendJSON(nil), want.AppendJSON(nil))
	}
	return math.Abs(got.Float()-want.Float()) <= tolerance*(1+1e-9)*math.Abs(want.Float())
}

func checkAgainstModel(t *testing.T, q *Query, table [][]Value, rows []callRow) {
	t.Helper()
	windows := modelWindows(&q.window, table)
	for _, row := range rows {
		if windows[row.name] == nil {
			t.Fatalf("a row too many: %s", row)
		}
		for i := range q.measures {
			want, tolerance := modelResult(&q.measures[i], windows[row.name])
			if !isNear(row.results[i], want, tolerance) {
				t.Fatalf("%s: measure %d should be %s", row, i, want.AppendJSON(nil))
			}
		}
		delete(windows, row.name)
	}
	if len(windows) > 0 {
		t.Fatalf("rows are missing: %s", slices.Sorted(maps.Keys(windows)))
	}
}

// A batch run, an operator, and one that is saved, shrunk and adopted all give the same rows, which are the model's.
func TestCallsFollowTheirModel(t *testing.T) {
	t.Parallel()
	seeds(t, 60, func(t *testing.T, rng *rand.Rand) {
		var table [][]Value
		q := callsOver(t, randomWindow(rng), &table)
		w, batch := newTwins(t, rng, q), newAggregation(q)
		w.switchRules()
		groups, eachMs := pick(rng, 1, 1, 2, 3), pick(rng, 0.3, 2, 12)
		var rows [2][]callRow
		for i := range 700 {
			ts := int64(float64(i)/eachMs) - rng.Int64N(min(int64(40/eachMs), 50))
			pushRow(t, &table, callValues(rng, ts, groups), w.ops[:]...)
			batch.add(table[i], ts)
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
		for id := range batch.groups.count {
			batch.schedule(id)
		}
		want := takeRows(batch, math.MaxInt64)
		checkAgainstModel(t, q, table, want)
		for i, op := range w.ops {
			a := groupsOf(op)
			got := sortedRows(append(rows[i], takeRows(a, math.MaxInt64)...))
			if want := sortedRows(want); !slices.Equal(got, want) {
				t.Fatalf("operator %d gives\n%s\nwant\n%s", i, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
			if left := a.cells.collected(); left.counted != 0 || left.saved != 0 {
				t.Errorf("without cells, there is still %+v", left)
			}
		}
	})
}

func TestQuantilesAtTheEdges(t *testing.T) {
	rising := func(n int) (all []Value) {
		for i := range n {
			all = append(all, IntValue(int64(i+1)))
		}
		return all
	}
	outliers := append(rising(999), numbersOf("1.7976931348623157e308 -1.7976931348623157e308 5e-324 1e-300 1e999")...)
	for _, c := range []struct {
		numbers                   []Value
		fraction, want, tolerance float64
	}{
		{rising(100), 0.07, 7, 0},
		{rising(100), 0.071, 8, 0},
		{rising(10), 0.99, 10, 0},
		{rising(quantileExactMax), 0.5, quantileExactMax / 2, 0},
		{rising(1000), 0, 1, 0},
		{rising(1000), 1, 1000, 0},
		{slices.Repeat(numbersOf("-200"), 1000), 0.5, -200, 0},
		{outliers, 0.5, 499, quantileError},
		{outliers, 1, math.MaxFloat64, 0},
	} {
		var table [][]Value
		q := callsOver(t, `"size_ms":10`, &table)
		q.measures = []measure{newCallMeasure(&AggregateCall{Name: "approx_quantile", Fraction: c.fraction}, []int{2})}
		op, loaded := operatorOf(t, q), operatorOf(t, q)
		for _, v := range c.numbers {
			pushRow(t, &table, []Value{IntValue(1), {}, v}, op)
		}
		if _, err := loaded.Load(savedWhole(op)); err != nil || op.MemoryBytes() > 2<<20 {
			t.Fatalf("%d bytes of memory: %v", op.MemoryBytes(), err)
		}
		if got := takeRows(groupsOf(loaded), 10)[0]; !isNear(got.results[0], FloatValue(c.want), c.tolerance) {
			t.Errorf("%v of %d numbers: %s, want %v", c.fraction, len(c.numbers), got, c.want)
		}
	}
}

// One cell's sets are saved in small pieces, MemoryBytes knows their size, and Shrink gives it back.
func TestLargeCalls(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	for _, groups := range []int{1, 500, 20_000} {
		const count = 100_000
		var table [][]Value
		q := callsOver(t, `"size_ms":10`, &table)
		empty, _ := heapNow()
		op := operatorOf(t, q)
		for i := range count {
			table = table[:0]
			id, n := StringValue(fmt.Appendf(nil, "user-%06d", i)), IntValue(int64(i+1))
			pushRow(t, &table, []Value{IntValue(1), IntValue(int64(i % groups)), id, n, n}, op)
		}
		for range 2 {
			if live, _ := heapNow(); math.Abs(float64(op.MemoryBytes())/float64(live-empty)-1) > 0.1 {
				t.Errorf("%d groups: MemoryBytes is %d, and the heap has %d", groups, op.MemoryBytes(), live-empty)
			}
			op = reloaded(t, op, q, 1000)
		}
		pushRow(t, &table, []Value{IntValue(100), {}, IntValue(1), IntValue(2), IntValue(3)}, op)
		if rows := takeRows(groupsOf(op), 10); len(rows) != groups || rows[0].results[0].Int() != int64(count/groups) {
			t.Errorf("%d rows, the first is %s", len(rows), rows[0])
		}
		op.Shrink()
		rows := takeRows(groupsOf(op), 110)
		if op.MemoryBytes() > 16<<10 || !strings.HasSuffix(rows[0].String(), " 1 1 3 1 1 3 2") {
			t.Errorf("%d groups: %d bytes are left for %s", groups, op.MemoryBytes(), rows)
		}
	}
}

// savedCalls returns a query and a state of it, with a sketch in one cell and exact numbers in another.
func savedCalls(t testing.TB, table *[][]Value) (*Query, []byte) {
	q := callsOver(t, `"type":"hopping","size_ms":20,"advance_ms":10`, table)
	op := operatorOf(t, q)
	for i := range int64(quantileExactMax + 3) {
		text, n := StringValue(fmt.Append(nil, "user-", i%3)), IntValue(100+i%3)
		pushRow(t, table, []Value{IntValue(10 * (i / (quantileExactMax + 1))), {}, text, n, n}, op)
	}
	return q, savedWhole(op)
}

func TestDamagedCallsAreRefused(t *testing.T) {
	q, state := savedCalls(t, new([][]Value))
	for cut := range state {
		if last, _ := operatorOf(t, q).Load(state[:cut]); last {
			t.Fatalf("%d of %d bytes are taken for all", cut, len(state))
		}
	}
	float := func(f float64) string { return string(appendFloats(nil, f)) }
	for why, change := range map[string][2]string{
		"a member twice":           {"user-1", "user-2"},
		"a null member":            {"\x07\x06user-1", "\x01"},
		"a member that is no key":  {"\x07\x06user-1", "\x05" + float(1)},
		"a number that is not one": {float(100), float(math.NaN())},
		"least above most":         {float(100) + float(102), float(102) + float(100)},
		"buckets above the count":  {"\xcc\x03\x02\x56", "\xcc\x03\x02\x57"},
	} {
		damaged := bytes.ReplaceAll(state, []byte(change[0]), []byte(change[1]))
		if _, err := operatorOf(t, q).Load(damaged); err == nil {
			t.Errorf("%s is taken: %x", why, damaged)
		}
	}
}

// FuzzLoadCalls is FuzzLoad for these measures.
func FuzzLoadCalls(f *testing.F) {
	var table [][]Value
	q, state := savedCalls(f, &table)
	f.Add(state, []byte{})
	f.Add(state[:len(state)-9], state[len(state)-9:])
	f.Fuzz(func(t *testing.T, first, rest []byte) {
		op := operatorOf(t, q)
		last, err := op.Load(first)
		if err == nil && !last {
			last, err = op.Load(rest)
		}
		if err != nil || !last {
			return
		}
		again := savedWhole(op)
		if last, err := operatorOf(t, q).Load(again); !last || err != nil || len(again) > op.StateBytes() {
			t.Fatalf("it saves %d bytes of at most %d, and loads them: %v", len(again), op.StateBytes(), err)
		}
		table = table[:0]
		pushRow(t, &table, []Value{IntValue(10), {}, IntValue(1), IntValue(2), IntValue(3)}, op)
		op.Shrink()
		sortedRows(takeRows(groupsOf(op), math.MaxInt64))
	})
}

// Sets that stay open keep no memory of those that were filled beside them.
func TestLongLivedSetsHoldTheirOwnMemory(t *testing.T) {
	s, m := newDistinctSets(), &measure{}
	s.grow()
	s.grow()
	const rounds = 400
	for range 2 {
		for i := range rounds {
			s.add(0, m, []Value{IntValue(int64(i))}, 0)
			for k := range 60 {
				s.add(1, m, []Value{StringValue(fmt.Appendf(nil, "%01000d", k))}, 0)
			}
			s.clear(1)
		}
	}
	if n, held := s.result([]int32{0}, m).Int(), s.usage(2).held; n != rounds || held > 3<<20 {
		t.Errorf("%d members hold %d bytes", n, held)
	}
}
