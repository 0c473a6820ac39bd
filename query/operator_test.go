package query

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

const (
	savedMeasures = `"aggregate":{"group_by":["k"],"measures":[{"op":"count"},{"op":"sum","field":"n"},` +
		`{"op":"max","field":"s"}]}`
	savedJoin = `{` + joinSources + `,"on":{"left_key":"k","right_key":"k"},"join":{"type":"full"},` +
		`"window":{"size_ms":10}`
)

// savedDefinitions are those of the states that testdata/released-states.txt has as "saved/NAME".
func savedDefinitions(t testing.TB) map[string]definition {
	return map[string]definition{
		"matches":  compiled(t, `"filter":[]`),
		"tumbling": compiled(t, `"window":{"size_ms":10},`+savedMeasures),
		"hopping":  compiled(t, `"window":{"type":"hopping","size_ms":10,"advance_ms":4},`+savedMeasures),
		"session":  compiled(t, `"window":{"type":"session","gap_ms":10},`+savedMeasures),
		"join":     mustJoin(t, savedJoin+`}`),
		"once":     mustJoin(t, savedJoin+`,"dedupe_once":true}`),
	}
}

// withMessages returns an operator that has had a few messages.
func withMessages(t testing.TB, d definition) Operator {
	op := operatorOf(t, d)
	for i := range 4 {
		m := &Message{Topic: 7, Partition: 1, Offset: uint64(i), TimeMs: uint64(100 + 3*i)}
		m.Value = fmt.Appendf(nil, `{"k":"%c","n":%d.5,"s":"x%[2]d"}`, "aaba"[i], i)
		if err := op.Push(i%2, m, func(Row) {}); err != nil {
			t.Fatal(err)
		}
	}
	return op
}

func savedWhole(op Operator) []byte {
	state, _ := op.Save()(nil, math.MaxInt)
	return state
}

// remainingRows closes all that is open.
func remainingRows(op Operator) (rows []string) {
	for source := 0; source < 2 && AsWindowed(op) != nil; source++ {
		_ = AsWindowed(op).Advance(source, math.MaxInt64, func(r Row) { rows = append(rows, string(r.JSON)) })
	}
	return rows
}

// The encoding of saved states that are in logs already. Another one needs another version.
func TestSavedStatesAreAsWritten(t *testing.T) {
	for name, d := range savedDefinitions(t) {
		op, loaded := withMessages(t, d), operatorOf(t, d)
		if state := savedWhole(op); !bytes.Equal(state, releasedState(t, "saved/"+name)) {
			t.Errorf("saved/%s %s", name, hex.EncodeToString(state))
			continue
		}
		if last, err := loaded.Load(releasedState(t, "saved/"+name)); !last || err != nil {
			t.Fatalf("%s: %t %v", name, last, err)
		}
		got, want := remainingRows(loaded), remainingRows(op)
		if !slices.Equal(got, want) || loaded.(Counted).Counts() != op.(Counted).Counts() {
			t.Errorf("%s: rows are %s, want %s", name, got, want)
		}
	}
}

// The state of another operator is refused, and a part of a state is never taken for all of it.
func TestSavedStatesThatAreRefused(t *testing.T) {
	all := savedDefinitions(t)
	for name, d := range all {
		state := savedWhole(withMessages(t, d))
		for other := range all {
			if _, err := operatorOf(t, all[other]).Load(state); (err == nil) != (other == name) {
				t.Errorf("the state of %s, given to %s: %v", name, other, err)
			}
		}
		for cut := range state {
			if last, _ := operatorOf(t, d).Load(state[:cut]); last {
				t.Fatalf("%s: %d of %d bytes are taken for all", name, cut, len(state))
			}
		}
		if _, err := operatorOf(t, d).Load(append(state, 0)); err == nil {
			t.Errorf("%s: a byte more is taken", name)
		}
	}
}

// FuzzLoad: whatever is loaded, the operator refuses it or works.
func FuzzLoad(f *testing.F) {
	all := savedDefinitions(f)
	for _, d := range all {
		save := withMessages(f, d).Save()
		first, last := save(nil, 40)
		var rest []byte
		if !last {
			rest, _ = save(nil, math.MaxInt)
		}
		f.Add(first, rest)
	}
	f.Fuzz(func(t *testing.T, first, rest []byte) {
		for name, d := range all {
			op := operatorOf(t, d)
			last, err := op.Load(first)
			if err == nil && !last {
				last, err = op.Load(rest)
			}
			if err != nil || !last {
				continue
			}
			if last, err := operatorOf(t, d).Load(savedWhole(op)); !last || err != nil {
				t.Fatalf("%s takes the state, but not what it makes of it: %v", name, err)
			}
			for i, ms := range []uint64{95, 108, 130} {
				_ = op.Push(i%2, &Message{TimeMs: ms, Value: []byte(`{"k":"a","n":2,"s":"x"}`)}, func(Row) {})
				op.Shrink()
			}
			_, isJoin := d.(*Join)
			for _, row := range remainingRows(op) {
				if !isJoin && !json.Valid([]byte(row)) {
					t.Fatalf("%s: a row is not JSON: %s", name, row)
				}
			}
		}
	})
}

// A window that was open when an earlier release saved its state has one row after the upgrade, too.
func TestUpgradedWindowsSplitNoGroup(t *testing.T) {
	for name, c := range storedValues {
		for kind, window := range storedWindows {
			f := pipelineOver(t, window, c.value)
			restoreReleased(t, f.op, name+"/"+kind)
			for _, ms := range []uint64{1, 20, 40} {
				f.op = reloaded(t, f.op, f.q, 1)
				f.push(&Message{TimeMs: ms})
			}
			rows := f.text()
			if len(rows) != 2 || !strings.Contains(rows[0], `"count":2`) || !strings.Contains(rows[1], `"v":`+c.shown) {
				t.Errorf("%s/%s: %s", name, kind, rows)
			}
		}
	}
}

func TestWhatCanBeAdopted(t *testing.T) {
	const query = `{"source":{"topic":"t"},"filter":[],"window":{"size_ms":10},` + savedMeasures + `}`
	const join = savedJoin + `,"emit":{}}`
	operator := func(text string) Operator {
		if strings.Contains(text, `"left"`) {
			return operatorOf(t, mustJoin(t, text))
		}
		r, err := ParseQuery([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		q, _ := r.Compile(JSONFormat())
		return operatorOf(t, q)
	}
	for _, c := range []struct{ text, old, changed, refusal string }{
		{query, `[]`, `[{"field":"n","op":"gt","value":1}]`, ""},
		{query, `"count"`, `"count","as":"messages"`, ""},
		{query, `10`, `10,"allowed_lateness_ms":5,"idle_timeout_ms":1,"max_ahead_ms":0`, ""},
		{query, `10`, `20`, "window's type or length"},
		{query, `"size_ms"`, `"type":"session","gap_ms"`, "window's type or length"},
		{query, `10`, `10,"ts_field":"ts"`, "window.ts_field"},
		{query, `"k"`, `"k","l"`, "group_by"},
		{query, `"t"`, `"t","topic_field":"k"`, "group_by"},
		{query, `"sum"`, `"avg"`, "measures"},
		{query, `"n"`, `"m"`, "measures"},
		{query, savedMeasures, `"aggregate":{}`, "whether it aggregates"},
		{query, query, join, "whether it joins"},
		{join, `10`, `10,"allowed_lateness_ms":5,"idle_timeout_ms":1`, ""},
		{join, `"full"`, `"inner"`, ""},
		{join, `10`, `20`, "window.size_ms"},
		{join, `10`, `10,"right_ts_field":"ts"`, "right side's ts_field"},
		{join, `"left_key":"k"`, `"left_key":"l"`, "on.left_keys"},
		{join, `{}`, `{"left_fields":["n"]}`, "show of the left side"},
		{join, `"left":{`, `"left":{"topic_field":"from",`, "show of the left side"},
		{join, `{}`, `{"missing_as":"empty"}`, "missing_as"},
		{join, `{}`, `{},"dedupe_once":true`, "dedupe_once"},
	} {
		err := operator(strings.Replace(c.text, c.old, c.changed, 1)).CanAdopt(operator(c.text))
		if (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s to %s: %v, want %q", c.old, c.changed, err, c.refusal)
		}
	}
	windows, matches := operator(query), withMessages(t, compiled(t, `"filter":[]`))
	if err := windows.CanAdopt(matches); err != nil {
		t.Fatal(err)
	}
	windows.Adopt(matches)
	if c := windows.(Counted).Counts(); c.Scanned != 4 {
		t.Errorf("%+v", c)
	}
}

func TestDroppedSaysWhy(t *testing.T) {
	for name, d := range savedDefinitions(t) {
		op := operatorOf(t, d)
		for value, want := range map[string]error{`{`: ErrUndecodable, `{"k":1}`: nil, `[`: ErrUndecodable} {
			_ = op.Push(0, &Message{Value: []byte(value)}, func(Row) {})
			if late, why := op.Dropped(); late || !errors.Is(why, want) {
				t.Errorf("%s: %s is late: %t, and skipped: %v", name, value, late, why)
			}
		}
	}
}

// A join that has more rows overdue than a step should hold gives them in portions, and says that more are due.
func TestJoinsFinalizeInPortions(t *testing.T) {
	const count = 3000
	op := operatorOf(t, mustJoin(t, savedJoin+`}`))
	for i := range count {
		value := fmt.Appendf(nil, `{"k":%d,"s":"%01000d"}`, i, 0)
		_ = op.Push(0, &Message{Offset: uint64(i), Value: value}, nil)
	}
	w := AsWindowed(op)
	rows := 0
	portions := 0
	_ = w.Advance(0, 1000, nil)
	for ms, ok := int64(1000), true; ok && ms <= 1000; ms, ok = w.NextDue(1) {
		if err := w.Advance(1, ms, func(Row) { rows++ }); err != nil {
			t.Fatal(err)
		}
		portions++
	}
	if rows != count || portions != 4 {
		t.Errorf("%d rows in %d portions", rows, portions)
	}
}

func TestTimeOptions(t *testing.T) {
	for members, refused := range map[string]string{
		`"idle_timeout_ms":1,"max_ahead_ms":0`: "",
		`"idle_timeout_ms":0`:                  "window.idle_timeout_ms is 0",
		`"max_ahead_ms":-1`:                    "window.max_ahead_ms is -1",
	} {
		q, queryErr := ParseQuery([]byte(`{` + base + `,"window":{"size_ms":10,` + members + `}}`))
		j, joinErr := ParseJoin([]byte(strings.Replace(savedJoin, "10", "10,"+members, 1) + `}`))
		for _, err := range []error{queryErr, joinErr} {
			if (err == nil) != (refused == "") || (err != nil && !strings.HasPrefix(err.Error(), refused)) {
				t.Fatalf("%s: %v", members, err)
			}
		}
		if refused != "" {
			continue
		}
		for _, o := range []TimeOptions{q.TimeOptions(), j.TimeOptions()} {
			if *o.IdleTimeoutMs != 1 || *o.MaxAheadMs != 0 {
				t.Errorf("%+v", o)
			}
		}
	}
	if o := new(QueryRequest).TimeOptions(); o != (TimeOptions{}) {
		t.Errorf("without a window: %+v", o)
	}
}
