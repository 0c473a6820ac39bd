package query

// Operators against plain models, with everything that a pipeline may do to them between two messages.

import (
	"bytes"
	"cmp"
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

// definition is a query or a join.
type definition interface{ Operator() (Operator, error) }

func operatorOf(t testing.TB, d definition) Operator {
	t.Helper()
	op, err := d.Operator()
	if err != nil {
		t.Fatal(err)
	}
	return op
}

// reloaded saves op in pieces of so many bytes, and loads them into a new operator.
func reloaded(t testing.TB, op Operator, d definition, pieceBytes int) Operator {
	t.Helper()
	again := operatorOf(t, d)
	save := op.Save()
	bound := op.StateBytes()
	saved := 0
	buf := []byte("before")
	for last := false; !last; {
		buf, last = save(buf[:len("before")], pieceBytes)
		piece := buf[len("before"):]
		if done, err := again.Load(piece); err != nil || done != last || len(piece) > pieceBytes+4096 {
			t.Fatalf("a piece of %d bytes, last %t, is loaded as last %t: %v", len(piece), last, done, err)
		}
		saved += len(piece)
		clear(piece)
	}
	if saved > bound || 2*saved < bound {
		t.Fatalf("%d bytes are saved, but StateBytes is %d", saved, bound)
	}
	return again
}

// twins are two operators that are given the same. Only the second is saved, loaded and shrunk.
type twins struct {
	t        *testing.T
	rng      *rand.Rand
	of       definition
	ops      [2]Operator
	upgraded bool // from a release that logged whole states
	switched bool // to today's rules
}

func newTwins(t *testing.T, rng *rand.Rand, d definition) *twins {
	return &twins{t: t, rng: rng, of: d, ops: [2]Operator{
		shareCells(operatorOf(t, d), false), shareCells(operatorOf(t, d), false),
	}}
}

// upgrade ends the time in which the twins stand for those of an earlier release. The second restores its whole state.
func (w *twins) upgrade() {
	if w.upgraded {
		return
	}
	w.upgraded = true
	shareCells(w.ops[0], true)
	w.restore()
}

// switchRules calls Upgrade.
func (w *twins) switchRules() {
	w.upgrade()
	w.switched = true
	for _, op := range w.ops {
		AsWindowed(op).Upgrade()
	}
}

func (w *twins) restore() {
	old := w.ops[1]
	if old.(Counted).Counts().Scanned > 0 {
		w.ops[1] = operatorOf(w.t, w.of)
		testkit.Must(w.t, w.ops[1].Restore(wholeState(old)))
	}
	shareCells(w.ops[1], w.upgraded)
}

// replace has operators of another definition take over. The second may load the state instead of adopting it.
func (w *twins) replace(d definition) {
	w.upgrade()
	w.of = d
	for i, old := range w.ops {
		op := operatorOf(w.t, d)
		if err := op.CanAdopt(old); err != nil {
			w.t.Fatal(err)
		}
		if i == 1 && w.rng.IntN(2) == 0 {
			op = reloaded(w.t, old, d, 100)
		} else {
			op.Adopt(old)
		}
		w.ops[i] = op
	}
}

// disturb does something to the second operator that must have no effect on its rows.
func (w *twins) disturb() {
	op := w.ops[1]
	switch w.rng.IntN(12) {
	case 0:
		op.Shrink()
	case 1:
		if w.upgraded {
			w.ops[1] = reloaded(w.t, op, w.of, w.rng.IntN(200))
		} else {
			w.restore()
		}
	}
}

// do calls f for both, and returns the rows, which must be the same. The second gives them in portions if it can.
func (w *twins) do(f func(op Operator, emit func(Row)) error) []string {
	w.t.Helper()
	var rows [2][]string
	for i := range w.ops {
		emit := func(r Row) { rows[i] = append(rows[i], string(r.JSON)) }
		flusher := func() Flusher {
			f, _ := w.ops[i].(Flusher)
			if f != nil && i == 1 {
				f.PauseWhen(func() bool { return w.rng.IntN(3) == 0 })
			}
			return f
		}
		flusher()
		err := f(w.ops[i], emit)
		for err == nil && flusher() != nil && flusher().Pending() {
			w.disturb()
			err = flusher().Flush(emit)
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
	if !slices.Equal(rows[0], rows[1]) {
		w.t.Fatalf("rows are\n%s\nbut with restarts\n%s", strings.Join(rows[0], "\n"), strings.Join(rows[1], "\n"))
	}
	return rows[0]
}

func (w *twins) push(source int, m *Message, stray bool) []string {
	return w.do(func(op Operator, emit func(Row)) error {
		if stray {
			return AsWindowed(op).PushStray(source, m, emit)
		}
		return op.Push(source, m, emit)
	})
}

func (w *twins) advance(source int, ms int64) []string {
	return w.do(func(op Operator, emit func(Row)) error { return AsWindowed(op).Advance(source, ms, emit) })
}

func (w *twins) rewind(source int, ms int64) {
	for _, op := range w.ops {
		AsWindowed(op).Rewind(source, ms)
	}
}

// tableFormat has values that JSON lacks. A message is an index into the table, whose rows follow the query's fields.
type tableFormat struct {
	fixedFormat
	table *[][]Value
}

func (f tableFormat) NewDecoder([]Path) Decoder { return f }

func (f tableFormat) Decode(b []byte, dst []Value) error {
	copy(dst, (*f.table)[binary.LittleEndian.Uint32(b)])
	return nil
}

// windowModel keeps every open window of every group by itself, and feeds it its messages in the order of arrival.
type windowModel struct {
	q       *Query
	open    []*modelWindow
	newest  int64
	horizon int64

	switched bool           // to today's rules
	closed   []*modelWindow // since then
}

type modelWindow struct {
	key        string
	start, end int64
	sums       []accumulator
}

func (m *windowModel) add(values []Value, ts int64) (late bool) {
	var key, former []byte
	for _, g := range m.q.groups {
		key, former = appendGroupKey(key, values[g.place]), appendFormerKey(former, values[g.place])
	}
	if m.q.window.sessions() {
		return m.addToSession(string(key), string(former), values, ts)
	}
	w := &m.q.window
	for start := ts - w.size + 1; start <= ts; start++ {
		if start%w.advance != 0 {
			continue
		}
		if start+w.size > m.horizon {
			m.feed(cmp.Or(m.find(string(former), start), m.find(string(key), start)), string(key), start, values)
		} else {
			late = true
		}
	}
	return late
}

func (m *windowModel) find(key string, start int64) *modelWindow {
	for _, w := range m.open {
		if w.key == key && w.start == start {
			return w
		}
	}
	return nil
}

// feed adds values to w, or if that is nil, to a new window.
func (m *windowModel) feed(w *modelWindow, key string, start int64, values []Value) {
	if w == nil {
		w = &modelWindow{key, start, start + m.q.window.size, make([]accumulator, len(m.q.measures))}
		m.open = append(m.open, w)
	}
	for i, measure := range m.q.measures {
		measure.rules = &rules{upgraded: m.switched}
		if measure.place < 0 {
			w.sums[i].count++
		} else if v := values[measure.place]; w.sums[i].add(&measure, v) {
			w.sums[i].best = v
		}
	}
}

func (m *windowModel) addToSession(key, former string, values []Value, ts int64) (late bool) {
	missed := slices.ContainsFunc(m.closed, func(w *modelWindow) bool { return w.key == key && ts < w.end })
	if slices.ContainsFunc(m.open, func(w *modelWindow) bool { return w.key == former && ts < w.end }) {
		key = former
	}
	inside := slices.ContainsFunc(m.open, func(w *modelWindow) bool {
		return w.key == key && w.start <= ts && ts < w.end
	})
	if m.switched && !inside && (missed || ts+m.q.window.size <= m.horizon) {
		return true
	}
	slices.SortFunc(m.open, compareModelWindows(m.q))
	gap := m.q.window.size
	var into *modelWindow
	m.open = slices.DeleteFunc(m.open, func(w *modelWindow) bool {
		if w.key != key || ts >= w.end || ts+gap <= w.start {
			return false
		}
		if into = cmp.Or(into, w); into != w {
			for i := range w.sums {
				into.sums[i].merge(&measure{op: m.q.measures[i].op, rules: &rules{upgraded: m.switched}}, &w.sums[i])
			}
		}
		into.start, into.end = min(into.start, ts), max(w.end, ts+gap)
		return into != w
	})
	if into == nil && ts+gap <= m.horizon {
		return true
	}
	m.feed(into, key, ts, values)
	return false
}

func compareModelWindows(q *Query) func(v, w *modelWindow) int {
	return func(v, w *modelWindow) int {
		if order := cmp.Or(cmp.Compare(v.end, w.end), cmp.Compare(v.start, w.start)); order != 0 {
			return order
		}
		return cmp.Or(slices.CompareFunc(q.groupValues([]byte(v.key)), q.groupValues([]byte(w.key)), Value.Order),
			cmp.Compare(v.key, w.key))
	}
}

func (m *windowModel) advance(ms int64) (rows []string) {
	m.newest = max(m.newest, ms)
	m.horizon = max(m.horizon, m.newest-m.q.window.lateness)
	slices.SortFunc(m.open, compareModelWindows(m.q))
	for ; len(m.open) > 0 && m.open[0].end <= m.horizon; m.open = m.open[1:] {
		w := m.open[0]
		if m.switched {
			m.closed = append(m.closed, w)
		}
		row := m.q.appendGroup([]byte("{"), []byte(w.key))
		row = fmt.Appendf(row, `,"window_start_ms":%d,"window_end_ms":%d`, w.start, w.end)
		for i, measure := range m.q.measures {
			row, _ = w.sums[i].appendJSON(append(append(row, ','), measure.label...), measure.op)
		}
		rows = append(rows, string(row)+"}")
	}
	return rows
}

// modelValues makes the fields ts, g, n, f and x. Some groups have former keys, and some values of x tie but look
// different. Only if mixed does a sum have so many digits that it depends on the order of additions.
func modelValues(rng *rand.Rand, ts int64, groups int, mixed bool) []Value {
	g := pick(rng, IntValue(1), StringValue([]byte("1.5s")), DurationValue(1, 5e8), TimeAt(1, 0), LocalTimeAt(1, 0),
		FloatValue(0.5), Value{})
	if n := rng.IntN(groups); n > 0 {
		g = StringValue(fmt.Append(nil, "group ", n))
	}
	n := NumberValue(fmt.Appendf(nil, "%d.%02d", rng.IntN(2000)-1000, rng.IntN(100)))
	if rng.IntN(10) == 0 {
		n = pick(rng, Value{}, IntValue(math.MaxInt64), NumberValue([]byte("-12345678901234567890123")))
	}
	if mixed && rng.IntN(3) == 0 {
		n = FloatValue(pick(rng, 1e300, -1e300, rng.Float64()))
	}
	x := pick(rng, TimeAt(1, 0), LocalTimeAt(1, 0), TimeAt(2, 0), LocalTimeAt(2, 0), NullValue())
	if rng.IntN(10) == 0 {
		x = pick(rng, n, BytesValue(bytes.Repeat([]byte{byte(rng.IntN(3))}, rng.IntN(2*ownTextMax))))
	}
	return []Value{IntValue(ts), g, n, FloatValue(rng.NormFloat64() * 100), x}
}

func modelQuery(t testing.TB, window string, lateness int, table *[][]Value) *Query {
	q := compiled(t, fmt.Sprintf(`"window":{%s,"ts_field":"ts","allowed_lateness_ms":%d},"aggregate":{"group_by":["g"],
		"measures":[{"op":"count","as":"count%[2]d"},{"op":"sum","field":"n"},{"op":"avg","field":"f"},
		{"op":"count","field":"x"},{"op":"min","field":"x"},{"op":"max","field":"x"}]}`, window, lateness))
	q.format = tableFormat{table: table}
	return q
}

func randomWindow(rng *rand.Rand) string {
	hopping := func(size, advance int) string {
		return fmt.Sprintf(`"type":"hopping","size_ms":%d,"advance_ms":%d`, size, advance)
	}
	return pick(rng, fmt.Sprintf(`"size_ms":%d`, 1+rng.IntN(40)), hopping(1+rng.IntN(60), 1+rng.IntN(30)),
		hopping(5*(1+rng.IntN(10)), 5), fmt.Sprintf(`"type":"session","gap_ms":%d`, 1+rng.IntN(20)))
}

func TestWindowsFollowTheirModel(t *testing.T) {
	t.Parallel()
	seeds(t, 400, func(t *testing.T, rng *rand.Rand) {
		var table [][]Value
		window := randomWindow(rng)
		groups := pick(rng, 1, 3, 200)
		mixed := rng.IntN(5) == 0
		q := modelQuery(t, window, rng.IntN(40), &table)
		model := &windowModel{q: q, newest: -timeMsMax, horizon: math.MinInt64}
		w, upgradeAt := newTwins(t, rng, q), rng.IntN(200)-50
		switchAt := max(upgradeAt, 0) + pick(rng, 0, rng.IntN(150), 300)
		now, late := rng.Int64N(400)-300, uint64(0)
		for step := range 300 {
			if step >= upgradeAt {
				w.upgrade()
			}
			if step == switchAt {
				w.switchRules()
				model.switched = true
			}
			var got, want []string
			switch n := rng.IntN(100); {
			case step == 299:
				got, want = w.advance(0, 1e6), model.advance(1e6)
			case n < 2 && w.upgraded:
				model.q = modelQuery(t, window, rng.IntN(60), &table)
				w.replace(model.q)
			case n < 4 && model.newest > -timeMsMax:
				now = model.newest - rng.Int64N(80)
				model.newest, model.horizon = now, now-model.q.window.lateness
				model.closed = nil
				w.rewind(0, now)
			case n < 10:
				now += pick[int64](rng, 0, 10, 100)
				got, want = w.advance(0, now), model.advance(now)
			default:
				now += rng.Int64N(3)
				ts, stray := now-rng.Int64N(pick[int64](rng, 1, 20, 100)), n < 15
				if stray {
					ts += rng.Int64N(200)
				}
				table = append(table, modelValues(rng, ts, groups, mixed))
				if x := &table[len(table)-1][4]; x.kind != Time && switchAt > 0 && switchAt < 300 {
					*x = NullValue() // a window that spans the switch ranks types by both rules
				}
				got = w.push(0, &Message{Value: binary.LittleEndian.AppendUint32(nil, uint32(len(table)-1))}, stray)
				isLate := model.add(table[len(table)-1], ts)
				if dropped, why := w.ops[0].Dropped(); dropped != isLate || why != nil {
					t.Fatalf("%s: step %d is late: %t, want %t (%v)", window, step, dropped, isLate, why)
				}
				late += BoolValue(isLate).bits
				if !stray {
					want = model.advance(ts)
				}
			}
			if len(got) != len(want) || (!slices.Equal(got, want) && !(mixed && w.upgraded)) {
				t.Fatalf("%s: step %d gives\n%s\nwant\n%s",
					window, step, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
			w.disturb()
			checkNextDue(t, w, model)
		}
		if c := w.ops[1].(Counted).Counts(); c.Late != late || c.Scanned != uint64(len(table)) || len(model.open) > 0 {
			t.Errorf("%+v, want %d late of %d; %d windows are open", c, late, len(table), len(model.open))
		}
	})
}

func checkNextDue(t *testing.T, w *twins, model *windowModel) {
	t.Helper()
	want := int64(0)
	if len(model.open) > 0 {
		want = slices.MinFunc(model.open, compareModelWindows(model.q)).end + model.q.window.lateness
	}
	for _, op := range w.ops {
		if ms, ok := AsWindowed(op).NextDue(0); ok != (len(model.open) > 0) || ms != want {
			t.Fatalf("the next row is due at %d (%t), want %d", ms, ok, want)
		}
	}
}

// Shared cells give the rows of a batch run, to the last digit of a sum of floats.
func TestSharedWindowsEqualBatch(t *testing.T) {
	t.Parallel()
	seeds(t, 200, func(t *testing.T, rng *rand.Rand) {
		var table [][]Value
		var messages []*Message
		window := fmt.Sprintf(`"type":"hopping","size_ms":%d,"advance_ms":%d`, 1+rng.IntN(100), 1+rng.IntN(30))
		q := modelQuery(t, window, 50, &table)
		w := newTwins(t, rng, q)
		w.switchRules()
		var got []string
		for i := range 300 {
			table = append(table, modelValues(rng, int64(i-rng.IntN(50)), 1, false))
			table[i][1] = IntValue(rng.Int64N(3))              // a batch run has no former keys
			if x := &table[i][len(table[i])-1]; x.isNumber() { // and refuses them among many times
				*x = NullValue()
			}
			messages = append(messages, &Message{Value: binary.LittleEndian.AppendUint32(nil, uint32(i))})
			got = append(got, w.push(0, messages[i], false)...)
			w.disturb()
		}
		got = append(got, w.advance(0, math.MaxInt64)...)
		batch, err := q.Run(Limits{}, slices.Values(messages))
		if err != nil {
			t.Fatal(err)
		}
		if want := aggregatesOf(t, batch); !slices.Equal(got, want) {
			t.Errorf("rows are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// joinClock is the model of a join's time.
type joinClock struct {
	latest  map[int]int64 // by side
	horizon int64
}

func (c *joinClock) advance(j *Join, side int, ms int64) {
	if latest, seen := c.latest[side]; !seen || ms > latest {
		c.latest[side] = ms
	}
	if len(c.latest) == 2 {
		c.horizon = max(c.horizon, slices.Min(slices.Collect(maps.Values(c.latest)))-j.latenessMs-j.sizeMs)
	}
}

// The rows are the join of the messages that were not late. After a Rewind they are not, because partners may be gone,
// but they still do not depend on restarts.
func TestJoinsFollowTheirModel(t *testing.T) {
	t.Parallel()
	seeds(t, 1200, func(t *testing.T, rng *rand.Rand) {
		j := randomJoin(t, rng)
		all := joinData(rng, 1+rng.IntN(150), rng.Int64N(120), 1+rng.Int64N(10))
		w := newTwins(t, rng, j)
		upgradeAt := rng.IntN(100) - 50
		switchAt := max(upgradeAt, 0) + pick(rng, 0, rng.IntN(100), len(all))
		rewinds := rng.IntN(4) == 0
		clock := joinClock{map[int]int64{}, math.MinInt64}
		var rows []string
		for i, r := range all {
			if i >= upgradeAt {
				w.upgrade()
			}
			if i == switchAt {
				w.switchRules()
			}
			side, m := int(r.side), r.Message
			if upgradeAt <= 0 { // the same order, by topics
				m.Topic, m.Partition = m.Partition, 0
			}
			switch n := rng.IntN(30); {
			case n == 0 && w.upgraded:
				j = new(*j)
				j.latenessMs = rng.Int64N(60)
				w.replace(j)
			case n == 1 && rewinds:
				w.rewind(side, r.timeMs()-rng.Int64N(50))
			case n < 5:
				ms := r.timeMs() + rng.Int64N(30)
				clock.advance(j, side, ms)
				rows = append(rows, advanceWhenDue(w, side, ms)...)
			}
			stray := rng.IntN(10) == 0
			rows = append(rows, w.push(side, &m, stray)...)
			if !stray {
				clock.advance(j, side, r.timeMs())
			}
			r.late = r.timeMs() < clock.horizon || (w.switched && missesPartner(r, all[:i], j, rows))
			if late, why := w.ops[1].Dropped(); (late != r.late && !rewinds) || why != nil {
				t.Fatalf("message %d is late: %t, want %t (%v)", i, late, r.late, why)
			}
			w.disturb()
		}
		rows = append(rows, drainWhenDue(w)...)
		if more := slices.Concat(w.advance(0, math.MaxInt64), w.advance(1, math.MaxInt64)); len(more) > 0 {
			t.Errorf("no row was due, but there are %s", more)
		}
		if got, want := joinRowNames(rows), modelJoin(all, j); !rewinds && !slices.Equal(got, want) {
			t.Errorf("rows are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// missesPartner reports whether r is in reach of an earlier message that has a row without a partner.
func missesPartner(r *joinRecord, earlier []*joinRecord, j *Join, rows []string) bool {
	return slices.ContainsFunc(earlier, func(o *joinRecord) bool {
		if o.side == r.side || o.key != r.key || r.key == "" || gap(o, r) > j.sizeMs {
			return false
		}
		var alone modelRow
		alone[o.side] = o
		shown := fmt.Sprintf(`{"p":%d,"o":%d}`, o.Partition, o.Offset)
		return slices.ContainsFunc(rows, func(row string) bool {
			return strings.Contains(row, shown) && joinRowNames([]string{row})[0] == alone.String()
		})
	})
}

// advanceWhenDue is advance, and checks that NextDue has announced its rows.
func advanceWhenDue(w *twins, side int, ms int64) []string {
	op := AsWindowed(w.ops[1])
	dueMs, ok := op.NextDue(side)
	rows := w.advance(side, ms)
	if latest, _ := op.Latest(side); len(rows) > 0 && (!ok || dueMs > latest) {
		w.t.Fatalf("rows at %d were due at %d (%t)", latest, dueMs, ok)
	}
	return rows
}

// drainWhenDue advances both sides as long as rows are due.
func drainWhenDue(w *twins) (rows []string) {
	for i := range 10_000 {
		ms, ok := AsWindowed(w.ops[1]).NextDue(i % 2)
		if !ok {
			return rows
		}
		rows = append(rows, w.advance(i%2, ms)...)
	}
	w.t.Fatal("Advance to NextDue makes no progress")
	return nil
}

// joinRowNames names the rows of randomJoin as modelJoin does.
func joinRowNames(rows []string) []string {
	short := strings.NewReplacer(`{"p":`, "", `,"o":`, "/", "}", "", `,"right":`, " ", "null", "-")
	names := make([]string, len(rows))
	for i, row := range rows {
		_, sides, _ := strings.Cut(row, `,"left":`)
		names[i] = short.Replace(sides)
	}
	slices.Sort(names)
	return names
}
