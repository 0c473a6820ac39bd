package query_test

// The promises of Windowed about event time, for random definitions and input.

import (
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/query"
	"ayder/query/sql"
	"ayder/test/testkit"
)

// timedQuery is a definition, and what the test knows of it.
type timedQuery struct {
	text       string
	sources    int
	latenessMs int64
	boundMs    [2]int64
	grouped    bool
	once       bool

	operator func() (query.Operator, error)
	batch    func(sources ...iter.Seq[*query.Message]) []string
}

func oneOf[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }

func randomTimedQuery(t *testing.T, rng *rand.Rand) *timedQuery {
	q := &timedQuery{sources: 1, latenessMs: oneOf(rng, 0, rng.Int64N(20))}
	oneOf(rng, q.jsonWindows, q.sqlWindows, q.jsonJoin, q.jsonJoin, q.sqlJoin, q.sqlJoin, q.sqlJoin)(t, rng)
	return q
}

func (q *timedQuery) jsonWindows(t *testing.T, rng *rand.Rand) {
	size := 1 + rng.IntN(30)
	window := oneOf(rng, fmt.Sprintf(`"size_ms":%d`, size), fmt.Sprintf(`"type":"session","gap_ms":%d`, size),
		fmt.Sprintf(`"type":"hopping","size_ms":%d,"advance_ms":%d`, size, 1+rng.IntN(20)))
	q.grouped = true
	q.text = fmt.Sprintf(`{"source":{"topic":"t"},"window":{%s,"ts_field":"at","allowed_lateness_ms":%d},
		"aggregate":{"group_by":["k"],"measures":[{"op":"count"},{"op":"sum","field":"id"}]}}`, window, q.latenessMs)
	request, err := query.ParseQuery([]byte(q.text))
	testkit.Must(t, err)
	compiled, err := request.Compile(query.JSONFormat())
	testkit.Must(t, err)
	q.operator = compiled.Operator
	q.batch = func(sources ...iter.Seq[*query.Message]) []string {
		result, err := compiled.Run(query.Limits{}, sources[0])
		testkit.Must(t, err)
		return listIn(t, result.AppendJSON([]byte("{")), "aggregates")
	}
}

func (q *timedQuery) jsonJoin(t *testing.T, rng *rand.Rand) {
	size := rng.Int64N(20)
	q.sources, q.boundMs = 2, [2]int64{size, size}
	q.once = rng.IntN(2) == 0
	q.text = fmt.Sprintf(`{"left":{"topic":"l"},"right":{"topic":"r"},"on":{"left_key":"k","right_key":"k"},
		"join":{"type":%q},"window":{"size_ms":%d,"allowed_lateness_ms":%d,"ts_field":"at"},
		"emit":{"max_rows":100000},"dedupe_once":%t}`,
		oneOf(rng, "inner", "left", "right", "full"), size, q.latenessMs, q.once)
	request, err := query.ParseJoin([]byte(q.text))
	testkit.Must(t, err)
	compiled, err := request.Compile(query.JSONFormat(), query.JSONFormat())
	testkit.Must(t, err)
	q.operator = compiled.Operator
	q.batch = func(sources ...iter.Seq[*query.Message]) []string {
		result, err := compiled.Run(query.Limits{}, sources[0], sources[1])
		testkit.Must(t, err)
		return listIn(t, result.AppendRows([]byte("{")), "rows")
	}
}

// listIn returns a member of an object that lacks its closing brace.
func listIn(t *testing.T, object []byte, name string) (list []string) {
	var members map[string]json.RawMessage
	var items []json.RawMessage
	testkit.Must(t, json.Unmarshal(append(object, '}'), &members))
	testkit.Must(t, json.Unmarshal(members[name], &items))
	for _, item := range items {
		list = append(list, string(item))
	}
	return list
}

func interval(ms int64) string { return fmt.Sprintf("INTERVAL '%d milliseconds'", ms) }

func randomSQLWindow(rng *rand.Rand, column string) string {
	size := 1 + rng.Int64N(30)
	hop := "HOP(%s, " + interval(1+rng.Int64N(size)) + ", %s)"
	return fmt.Sprintf(oneOf(rng, "TUMBLE(%s, %s)", "SESSION(%s, %s)", hop), column, interval(size))
}

func (q *timedQuery) sqlWindows(t *testing.T, rng *rand.Rand) {
	q.grouped = true
	q.compileSQL(t, "SELECT k, window_start, window_end, count(*), sum(id) FROM t GROUP BY k, "+
		randomSQLWindow(rng, "at"))
}

func (q *timedQuery) sqlJoin(t *testing.T, rng *rand.Rand) {
	least := oneOf(rng, 0, rng.Int64N(40)-25)
	most := least + rng.Int64N(20)
	q.sources, q.boundMs = 2, [2]int64{max(most, 0), max(-least, 0)}
	q.grouped = rng.IntN(2) == 0
	from := fmt.Sprintf("FROM l a %s JOIN r b ON a.k = b.k AND b.at BETWEEN a.at + %s AND a.at + %s %s",
		oneOf(rng, "INNER", "LEFT", "RIGHT", "FULL"), interval(least), interval(most),
		oneOf(rng, "", "", "AND a.id % 3 <> b.id % 3", "AND a.id % 3 > 0", "AND b.id % 3 > 0"))
	if !q.grouped {
		q.compileSQL(t, "SELECT a.k AS a_k, b.k AS b_k, a.id AS a_id, b.id AS b_id, "+
			"a.at AS left_ts_ms, b.at AS right_ts_ms "+from)
		return
	}
	side := oneOf(rng, "a", "b")
	q.compileSQL(t, fmt.Sprintf("SELECT %s.k, window_start, window_end, count(*), sum(a.id), sum(b.id) %s "+
		"GROUP BY %[1]s.k, %[3]s", side, from, randomSQLWindow(rng, side+".at")))
}

func (q *timedQuery) compileSQL(t *testing.T, statement string) {
	compile := func(text string) *query.Program {
		s, err := sql.Parse(text, nil, 0)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		p, err := s.Select.Compile(slices.Repeat([]query.Format{query.JSONFormat()}, q.sources))
		testkit.Must(t, err)
		return p
	}
	q.text = fmt.Sprintf("CREATE PIPELINE p INTO out WITH (allowed_lateness = %s) AS %s",
		interval(q.latenessMs), statement)
	continuous := compile(q.text)
	q.operator = func() (query.Operator, error) { return continuous.Operator(nil) }
	q.batch = func(sources ...iter.Seq[*query.Message]) (rows []string) {
		found, err := compile(statement).Run(query.Limits{}, nil, sources...)
		testkit.Must(t, err)
		for row := range found.All() {
			rows = append(rows, string(row))
		}
		return rows
	}
}

func (q *timedQuery) start(t *testing.T) query.Operator {
	op, err := q.operator()
	testkit.Must(t, err)
	return op
}

// timedStep is a Push, a PushStray, or without a message an Advance.
type timedStep struct {
	source  int
	ms      int64
	message *query.Message
	stray   bool
}

const endOfTimeMs = 1e6

// randomSteps ends with steps that close everything. A message's id and offset are its place in the list.
func randomSteps(rng *rand.Rand, sources int, disorderMs int64) (steps []timedStep) {
	keys, strideMs := oneOf(rng, 1, 2, 4, 40), 1+rng.Int64N(oneOf[int64](rng, 3, 20))
	clock := [2]int64{1000, 1000}
	for id := range 20 + rng.IntN(80) {
		s := timedStep{source: rng.IntN(sources), stray: rng.IntN(10) == 0}
		clock[s.source] += rng.Int64N(strideMs + 1)
		s.ms = clock[s.source]
		if rng.IntN(8) > 0 {
			if s.stray {
				s.ms += rng.Int64N(50)
			} else if rng.IntN(6) == 0 {
				s.ms -= rng.Int64N(disorderMs + 1)
			}
			key := fmt.Sprint(rng.IntN(keys))
			if rng.IntN(20) == 0 {
				key = "null"
			}
			s.message = &query.Message{
				Offset: uint64(id), Value: fmt.Appendf(nil, `{"id":%d,"k":%s,"at":%d}`, id, key, s.ms),
			}
		}
		steps = append(steps, s)
	}
	for source := range sources {
		steps = append(steps, timedStep{source: source, ms: endOfTimeMs})
	}
	return steps
}

// timedRow is a Row in memory of its own.
type timedRow struct {
	json            string
	timeMs, sinceMs int64
}

func (s timedStep) apply(t *testing.T, op query.Operator) (rows []timedRow) {
	emit := func(r query.Row) { rows = append(rows, timedRow{string(r.JSON), int64(r.TimeMs), r.SinceMs}) }
	switch {
	case s.message == nil:
		testkit.Must(t, query.AsWindowed(op).Advance(s.source, s.ms, emit))
	case s.stray:
		testkit.Must(t, query.AsWindowed(op).PushStray(s.source, s.message, emit))
	default:
		testkit.Must(t, op.Push(s.source, s.message, emit))
	}
	return rows
}

// textsSince are the sorted rows that need no message from before ms.
func textsSince(rows []timedRow, ms int64) (texts []string) {
	for _, r := range rows {
		if r.sinceMs >= ms {
			texts = append(texts, r.json)
		}
	}
	slices.Sort(texts)
	return texts
}

// column returns a column that is a number or a time. False: it is null, or the row has none.
func (r timedRow) column(name string) (ms int64, ok bool) {
	_, rest, _ := strings.Cut(r.json, `"`+name+`":`)
	text, _, _ := strings.Cut(strings.TrimSuffix(rest, "}"), ",")
	if at, err := time.Parse(`"`+time.RFC3339+`"`, text); err == nil {
		return at.UnixMilli(), true
	}
	_, err := fmt.Sscan(text, &ms)
	return ms, err == nil
}

// timedRun is an operator's way through the steps.
type timedRun struct {
	*timedQuery
	t         *testing.T
	rng       *rand.Rand
	steps     []timedStep
	upgradeAt int

	rows       [][]timedRow // by step
	watermarks []int64      // after each step
	late       uint64
}

func TestOperatorsKeepTheirPromisesAboutEventTime(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := range uint64(testkit.BriefOrLong(700, 10_000)) {
		rng := rand.New(rand.NewPCG(seed, 145))
		q := randomTimedQuery(t, rng)
		disorderMs := oneOf(rng, 0, q.latenessMs, q.latenessMs+rng.Int64N(30))
		r := timedRun{timedQuery: q, t: t, rng: rng, steps: randomSteps(rng, q.sources, disorderMs)}
		if disorderMs <= q.latenessMs && rng.IntN(4) == 0 { // the old rules do not count all that is late
			r.upgradeAt = rng.IntN(len(r.steps) - q.sources)
		}
		r.run()
		if r.late > 0 && disorderMs <= q.latenessMs {
			t.Errorf("%d messages are late, though none is further behind than is allowed", r.late)
		}
		if r.late == 0 {
			r.checkAgainstBatch()
			r.checkRebuild()
		}
		if r.upgradeAt == 0 && q.sources == 2 && !q.grouped {
			r.checkDeadlines()
		}
		if t.Failed() {
			t.Fatalf("seed %d: %s", seed, q.text)
		}
	}
}

// run checks NextDue and RowTimes on the way, and that restarts have no effect.
func (r *timedRun) run() {
	t := r.t
	op, twin := r.start(r.t), r.start(r.t)
	w, promised := query.AsWindowed(op), map[string]int64{}
	for i, s := range r.steps {
		if i == r.upgradeAt {
			w.Upgrade()
			query.AsWindowed(twin).Upgrade()
		}
		dueMs, due := w.NextDue(s.source)
		rows := s.apply(t, op)
		if latest, _ := w.Latest(s.source); s.message == nil && len(rows) > 0 && (!due || dueMs > latest) {
			t.Errorf("step %d: rows at %d were due at %d (%t)", i, latest, dueMs, due)
		}
		if again := s.apply(t, twin); !slices.Equal(rows, again) {
			t.Errorf("step %d gives %v, but with restarts %v", i, rows, again)
		}
		for _, row := range rows {
			r.checkRowTimes(row, promised)
		}
		r.rows, r.watermarks = append(r.rows, rows), append(r.watermarks, r.watermark(w))
		r.promise(w, i, promised)
		twin = r.disturbed(twin)
	}
	counts := op.(query.Counted).Counts()
	if again := twin.(query.Counted).Counts(); again != counts || counts.Skipped > 0 {
		t.Errorf("%+v, and with restarts %+v", counts, again)
	}
	r.late = counts.Late
}

func (r *timedRun) watermark(w query.Windowed) int64 {
	lowest := int64(math.MaxInt64)
	for source := range r.sources {
		ms, ok := w.Watermark(source)
		if !ok {
			return math.MinInt64
		}
		lowest = min(lowest, ms)
	}
	return lowest
}

// promise adds the RowTimes after a step, for the latest time that the messages to come allow.
func (r *timedRun) promise(w query.Windowed, step int, promised map[string]int64) {
	ms := int64(endOfTimeMs)
	for _, s := range r.steps[step+1:] {
		if s.message != nil {
			ms = min(ms, s.ms)
		}
	}
	if ms < r.watermarks[step] {
		return
	}
	ms += r.latenessMs
	for source := range r.sources {
		if dueMs, due := w.NextDue(source); due {
			ms = min(ms, dueMs-1)
		}
	}
	for name, bound := range w.RowTimes(ms).Of {
		promised[name] = max(promised[name], bound)
	}
}

func (r *timedRun) checkRowTimes(row timedRow, promised map[string]int64) {
	for name, bound := range promised {
		ms, ok := row.timeMs, true
		if name != query.MetaTime {
			ms, ok = row.column(name)
		}
		if ok && ms < bound {
			r.t.Errorf("%s of %v is below its bound, %d", name, row, bound)
		}
	}
}

// disturbed is op, or an operator that must do the same.
func (r *timedRun) disturbed(op query.Operator) query.Operator {
	switch r.rng.IntN(25) {
	case 0:
		op.Shrink()
	case 1:
		next := r.start(r.t)
		testkit.Must(r.t, next.CanAdopt(op))
		next.Adopt(op)
		return next
	case 2:
		next, save := r.start(r.t), op.Save()
		saved := 0
		for last := false; !last; {
			var piece []byte
			piece, last = save(nil, r.rng.IntN(200))
			saved += len(piece)
			if done, err := next.Load(piece); err != nil || done != last {
				r.t.Fatalf("%s: a piece, last %t, is loaded as last %t: %v", r.text, last, done, err)
			}
		}
		if bound := op.StateBytes(); saved > bound || 2*saved < bound || op.MemoryBytes() < saved/2 {
			r.t.Errorf("%d bytes are saved, but StateBytes is %d and MemoryBytes %d", saved, bound, op.MemoryBytes())
		}
		return next
	}
	return op
}

func (r *timedRun) checkAgainstBatch() {
	var messages [2][]*query.Message
	for _, s := range r.steps {
		if s.message != nil {
			messages[s.source] = append(messages[s.source], s.message)
		}
	}
	want := r.batch(slices.Values(messages[0]), slices.Values(messages[1]))
	slices.Sort(want)
	if got := textsSince(slices.Concat(r.rows...), math.MinInt64); !slices.Equal(got, want) {
		r.t.Errorf("rows are\n%s\nbut those of a batch run\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// checkDeadlines wants each row without a partner in the first step that has its message and has passed its bound.
func (r *timedRun) checkDeadlines() {
	for step, rows := range r.rows {
		for _, row := range rows {
			_, left := row.column("left_ts_ms")
			_, right := row.column("right_ts_ms")
			if left && right {
				continue
			}
			id, _ := row.column("id")
			for _, name := range []string{"a_id", "b_id"} {
				if n, ok := row.column(name); ok {
					id = n
				}
			}
			s, want := r.steps[id], int(id)
			keyless := strings.Contains(string(s.message.Value), "null")
			for !keyless && r.watermarks[want] <= s.ms+r.boundMs[s.source] {
				want++
			}
			if step < want || (step > want && !(r.once && r.hasCandidate(s))) {
				r.t.Errorf("%v comes in step %d, want %d", row, step, want)
			}
		}
	}
}

// hasCandidate reports whether the other side has a message in reach, which may have chosen a nearer partner.
func (r *timedRun) hasCandidate(of timedStep) bool {
	keyOf := func(s timedStep) string { return strings.Split(string(s.message.Value), ",")[1] }
	return slices.ContainsFunc(r.steps, func(s timedStep) bool {
		return s.message != nil && s.source != of.source && keyOf(s) == keyOf(of) &&
			max(s.ms-of.ms, of.ms-s.ms) <= r.boundMs[0]
	})
}

// checkRebuild leaves out early messages up to a random step, and compares the rows after it.
func (r *timedRun) checkRebuild() {
	cut := r.upgradeAt + r.rng.IntN(len(r.steps)-r.sources-r.upgradeAt)
	watermark := r.watermarks[cut]
	if watermark == math.MinInt64 || (r.once && r.upgradeAt > 0) { // when such a row comes depends on the rules before
		return
	}
	want := textsSince(slices.Concat(r.rows[cut+1:]...), math.MinInt64)
	fromMs, _ := query.AsWindowed(r.upgraded()).NeedsFrom(watermark)
	if got := textsSince(r.rebuilt(cut, fromMs), fromMs); !slices.Equal(got, want) {
		r.t.Errorf("from %d on at step %d, rows are\n%s\nwant\n%s",
			fromMs, cut, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if r.once { // its SinceMs is no exact bound
		return
	}
	fromMs = watermark - r.rng.Int64N(40)
	for _, row := range textsSince(r.rebuilt(cut, fromMs), fromMs) {
		if !slices.Contains(want, row) {
			r.t.Errorf("without the messages before %d at step %d, %s passes for whole", fromMs, cut, row)
		}
	}
}

func (r *timedRun) upgraded() query.Operator {
	op := r.start(r.t)
	query.AsWindowed(op).Upgrade()
	return op
}

// rebuilt gives the rows after the step cut, of an operator that until then has had no message from before fromMs.
func (r *timedRun) rebuilt(cut int, fromMs int64) (rows []timedRow) {
	op := r.upgraded()
	for _, s := range r.steps[:cut+1] {
		if s.message != nil && s.ms < fromMs {
			if s.stray {
				continue
			}
			s.message = nil
		}
		s.apply(r.t, op)
	}
	for _, s := range r.steps[cut+1:] {
		rows = append(rows, s.apply(r.t, op)...)
	}
	return rows
}

// A replacement that allows more lateness does not take the watermark back, so Upgrade can make windows overdue.
func TestWindowsOverAJoinAreDueAfterUpgrade(t *testing.T) {
	const statement = "SELECT count(*) FROM l a JOIN r b ON a.k = b.k AND " +
		"b.at BETWEEN a.at AND a.at + INTERVAL '1 second' GROUP BY TUMBLE(a.at, INTERVAL '1 second')"
	q := timedQuery{sources: 2}
	q.compileSQL(t, statement)
	old := q.start(t)
	for source := range 2 {
		timedStep{source: source, message: &query.Message{Value: []byte(`{"k":1,"at":0}`)}}.apply(t, old)
		timedStep{source: source, ms: 2500}.apply(t, old)
	}
	q.latenessMs = 60_000
	q.compileSQL(t, statement)
	op := q.start(t)
	op.Adopt(old)
	query.AsWindowed(op).Upgrade()
	dueMs, _ := query.AsWindowed(op).NextDue(0)
	if rows := (timedStep{ms: 2500}).apply(t, op); len(rows) != 1 || dueMs > 2500 {
		t.Errorf("%v were due at %d", rows, dueMs)
	}
}
