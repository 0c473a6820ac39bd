package query

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

const deviceMeasures = `"aggregate":{"group_by":["k"],"measures":[{"op":"count"},{"op":"avg","field":"n"},` +
	`{"op":"max","field":"s"}]}`

// heapNow returns the bytes that are live, and all that were ever allocated.
func heapNow() (live, allocated int) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc), int(m.TotalAlloc)
}

// pushDevices gives op a message from each of so many devices, with so many bytes in its field s.
func pushDevices(t testing.TB, op Operator, devices, textBytes int, ms uint64) {
	m, text := Message{TimeMs: ms}, strings.Repeat("x", textBytes)
	for i := range devices {
		m.Offset = ms<<32 | uint64(i)
		m.Value = fmt.Appendf(m.Value[:0], `{"k":"device-%07d","n":%d.5,"s":"%s"}`, i*7919%devices, i, text)
		if err := op.Push(0, &m, func(Row) {}); err != nil {
			t.Fatal(err)
		}
	}
}

// Large state takes little memory, and MemoryBytes knows how much. Saving, loading and closing it make no second copy,
// and Shrink gives it back.
func TestLargeState(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	count := testkit.BriefOrLong(30_000, 1_000_000)
	const hopping = `"window":{"type":"hopping","size_ms":2000,"advance_ms":1000},`
	for _, c := range []struct {
		name                 string
		of                   definition
		textBytes, itemBytes int
		rowsEach             int
	}{
		{"tumbling", compiled(t, `"window":{"size_ms":1000},`+deviceMeasures), 0, 220, 1},
		{"hopping", compiled(t, hopping+deviceMeasures), 20, 245, 2},
		{"session", compiled(t, `"window":{"type":"session","gap_ms":1000},`+deviceMeasures), 100, 335, 1},
		{"join", mustJoin(t, savedJoin+`}`), 220, 390, 1},
	} {
		empty, _ := heapNow()
		op := operatorOf(t, c.of)
		check := func(when string, most int) {
			live, _ := heapNow()
			held, said := live-empty, op.MemoryBytes()
			if held > most || math.Abs(float64(held-said)) > float64(held/10+32<<10) {
				t.Errorf("%s, %s: it holds %d bytes of at most %d, and says %d", c.name, when, held, most, said)
			}
		}
		began := time.Now()
		pushDevices(t, op, count, c.textBytes, 5000)
		t.Logf("%s: %d bytes each, %d saved; pushed in %v", c.name, op.MemoryBytes()/count, op.StateBytes()/count,
			time.Since(began))
		most := count*c.itemBytes + 256<<10
		check("filled", most)

		_, before := heapNow()
		began = time.Now()
		op = reloaded(t, op, c.of, 64<<10)
		t.Logf("%s: saved and loaded in %v", c.name, time.Since(began))
		if _, after := heapNow(); after-before > most+1<<20 {
			t.Errorf("%s: saving and loading %d bytes allocates %d", c.name, op.MemoryBytes(), after-before)
		}
		check("loaded", most)

		began = time.Now()
		rows := closeInPortions(t, op, func() { check("closing", most) })
		t.Logf("%s: closed in %v", c.name, time.Since(began))
		if rows != count*c.rowsEach {
			t.Errorf("%s: %d rows", c.name, rows)
		}
		op.Shrink()
		check("shrunk", 64<<10)
	}
}

// closeInPortions closes everything, and calls paused after the first portion.
func closeInPortions(t *testing.T, op Operator, paused func()) (rows int) {
	w, portion := AsWindowed(op), 0
	if f, ok := op.(Flusher); ok {
		f.PauseWhen(func() bool { return portion >= 5000 })
	}
	for source := 0; ; source = 1 {
		if _, due := w.NextDue(source); !due {
			return rows
		}
		portion = 0
		if err := w.Advance(source, math.MaxInt64, func(Row) { portion++ }); err != nil || portion > 5000 {
			t.Fatalf("%d rows at once: %v", portion, err)
		}
		if rows == 0 {
			paused()
		}
		rows += portion
	}
}

// A thousand pipelines with little state are small together, also after much has gone through them.
func TestSmallStateStaysSmall(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	for name, d := range savedDefinitions(t) {
		empty, _ := heapNow()
		ops, said := make([]Operator, 50), 0
		for i := range ops {
			ops[i] = operatorOf(t, d)
			pushDevices(t, ops[i], 200, 100, 0)
			for source := 0; source < 2 && AsWindowed(ops[i]) != nil; source++ {
				_ = AsWindowed(ops[i]).Advance(source, 1000, func(Row) {})
			}
			pushDevices(t, ops[i], 3, 100, 1000)
			ops[i].Shrink()
			said += ops[i].MemoryBytes()
		}
		live, _ := heapNow()
		if held := live - empty; held > 16<<10*len(ops) || said < held*3/4 || said > held*5/4 {
			t.Errorf("%s: each holds %d bytes, and says %d", name, held/len(ops), said/len(ops))
		}
		if n := testing.AllocsPerRun(10, ops[0].Shrink); n != 0 {
			t.Errorf("%s: Shrink allocates %v times with nothing to do", name, n)
		}
	}
}

// A message updates one cell. A group has no more cells than open windows, even if their ends fall between starts.
func TestHoppingWindowsShareCells(t *testing.T) {
	for _, size := range []int{600, 605} {
		op := operatorOf(t, compiled(t,
			fmt.Sprintf(`"window":{"type":"hopping","size_ms":%d,"advance_ms":10},`, size)+deviceMeasures))
		cells := &op.(*queryOperator).groups.cells
		for ms := range uint64(1500) {
			before := cells.count
			pushDevices(t, op, 2, 0, ms)
			if cells.count > before+2 || cells.count > 2*61 {
				t.Fatalf("size %d: %d cells at %d, after %d", size, cells.count, ms, before)
			}
		}
	}
}

// A key that stays for long does not keep the memory of those that came and went beside it.
func TestLongLivedGroupsHoldTheirOwnMemory(t *testing.T) {
	f := runContinuous(t, compiled(t, `"window":{"size_ms":1},`+deviceMeasures))
	w, drop := AsWindowed(f.op), func(Row) {}
	for i := range 300 {
		_ = w.PushStray(0, &Message{TimeMs: 1e6, Value: fmt.Appendf(nil, `{"k":%d}`, i)}, drop)
		for k := range 8 {
			_ = f.op.Push(0, &Message{TimeMs: uint64(i), Value: fmt.Appendf(nil, `{"k":"%08000d"}`, k)}, drop)
		}
	}
	if held := f.op.MemoryBytes(); held > 3<<20 {
		t.Errorf("%d bytes of state hold %d", f.op.StateBytes(), held)
	}
	if rows := remainingRows(f.op); len(rows) != 8+300 || !strings.HasPrefix(rows[len(rows)-1], `{"key":"k=299"`) {
		t.Errorf("%d rows", len(rows))
	}
}
