package query

// Values in the state of pipelines: across a restart, and across an upgrade.
//
// Each query groups by one value, and sums it and keeps its maximum as well.

import (
	"encoding/hex"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"ayder/internal/codec"
)

var storedValues = map[string]struct {
	value        Value
	shown, twice string
}{
	"decimal":  {NumberValue([]byte("-19.990")), "-19.99", "-39.98"},
	"long":     {NumberValue([]byte("12345678901234567890123")), "12345678901234567890123", "24691357802469135780246"},
	"float32":  {Float32Value(19.99), "19.99", "39.98"},
	"duration": {DurationValue(1, 5e8), `"1.5s"`, `"3s"`},
	"local":    {LocalTimeAt(1, 0), `"1970-01-01T00:00:01"`, "null"},
	"far":      {TimeAt(253402214400, 0), `"9999-12-31T00:00:00Z"`, "null"},
	"array":    {JSONValue([]byte(`[1, {"b":1,"a":2}]`)), `[1,{"a":2,"b":1}]`, "null"},
}

var storedWindows = map[string]string{"tumbling": `"size_ms":10`, "session": `"type":"session","gap_ms":10`}

// pipelineOver finds v in every message.
func pipelineOver(t *testing.T, window string, v Value) *continuous {
	q := compiled(t, `"window":{`+window+`},"aggregate":{"group_by":["v"],`+
		`"measures":[{"op":"count"},{"op":"sum","field":"v"},{"op":"max","field":"v"}]}`)
	q.format = fixedFormat{[]Value{v}}
	return runContinuous(t, q)
}

func releasedState(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/released-states.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\n"+name+" ")
	line, _, _ := strings.Cut(rest, "\n")
	state, _ := hex.DecodeString(line)
	return state
}

func restoreReleased(t *testing.T, op Operator, name string) {
	t.Helper()
	if err := op.Restore(releasedState(t, name)); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func TestValuesSurviveRestarts(t *testing.T) {
	for name, c := range storedValues {
		f := pipelineOver(t, storedWindows["tumbling"], c.value)
		for _, ms := range []uint64{0, 1, 20} {
			f.push(&Message{TimeMs: ms})
			f.restart()
		}
		want := fmt.Sprintf(`{"v":%s},"window_start_ms":0,"window_end_ms":10,"count":2,"sum_v":%s,"max_v":%s}`,
			c.shown, c.twice, c.value.AppendJSON(nil))
		if rows := f.text(); len(rows) != 1 || !strings.HasSuffix(rows[0], want) {
			t.Errorf("%s: %s, want %s", name, rows, want)
		}
		if kind := Kind(appendGroupKey(nil, c.value)[0]); kind > JSON {
			t.Errorf("%s is stored as kind %d, which older nodes cannot read", name, kind)
		}
		m, emit := &Message{TimeMs: 20}, func(Row) {}
		if n := testing.AllocsPerRun(20, func() { _ = f.op.Push(0, m, emit) }); n != 0 {
			t.Errorf("%s: %v allocations per message", name, n)
		}
	}
}

// The window that is open at an upgrade has one row, and the next one has today's key.
func TestUpgradesSplitNoGroup(t *testing.T) {
	for name, c := range storedValues {
		for kind, window := range storedWindows {
			f := pipelineOver(t, window, c.value)
			restoreReleased(t, f.op, name+"/"+kind)
			for _, ms := range []uint64{1, 20, 40} {
				f.restart()
				f.push(&Message{TimeMs: ms})
			}
			rows := f.text()
			if len(rows) != 2 || !strings.Contains(rows[0], `"count":2`) || !strings.Contains(rows[1], `"v":`+c.shown) {
				t.Errorf("%s/%s: %s", name, kind, rows)
			}
		}
	}
}

// An older node that takes a pipeline over fails on a whole sum beyond 64 bits, unless the state says it has fractions.
func TestOlderNodesReadExactSumsAsFloats(t *testing.T) {
	for _, v := range numbersOf("12345678901234567890123 -1e30 -19.5 1e-18") {
		var a accumulator
		a.add(&measure{op: measureSum}, v)
		r := codec.NewReader(a.appendState(nil, measureSum)[1:])
		old := total{high: r.Varint(), low: r.Uint64(), floats: r.Bool()}
		old.sum, old.rest = math.Float64frombits(r.Uint64()), math.Float64frombits(r.Uint64())
		if !old.floats || old.float() != v.Float() {
			t.Errorf("%s is read as %+v", v.text, old)
		}
	}
}

func TestAnOverflowStopsNoPipeline(t *testing.T) {
	f := pipelineOver(t, storedWindows["tumbling"], FloatValue(1e308))
	for _, ms := range []uint64{0, 1, 20} {
		f.push(&Message{TimeMs: ms})
		f.restart()
	}
	if got := f.text()[0]; !strings.HasSuffix(got, `"count":2,"sum_v":null,"max_v":1e+308,"overflowed":["sum_v"]}`) {
		t.Error(got)
	}
}

// A message that waited under a rounded key finds its partner. Those that come later join by all their digits.
func TestUpgradedJoinsFindWhatWaits(t *testing.T) {
	r, err := ParseJoin([]byte(`{` + joinSources + `,"on":{"left_key":"n","right_key":"n"}}`))
	if err != nil {
		t.Fatal(err)
	}
	j, _ := r.Compile(JSONFormat(), JSONFormat())
	op, _ := j.Operator()
	restoreReleased(t, op, "join")
	var rows []string
	for side, n := range []string{"12345678901234567890124", "12345678901234567890123"} {
		m := &Message{Offset: 1, Value: []byte(`{"n":` + n + `}`)}
		if err := op.Push(side, m, func(r Row) { rows = append(rows, string(r.JSON)) }); err != nil {
			t.Fatal(err)
		}
	}
	if len(rows) != 1 || strings.Count(rows[0], "890123}") != 2 {
		t.Error(rows)
	}
}
