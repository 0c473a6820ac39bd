package simnet

import (
	"bytes"
	"runtime"
	"testing"

	"ayder/test/testkit"
)

// Unlike testing.AllocsPerRun, this also counts what only the first line allocates.
func TestADumpAllocatesNothing(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	out, p := bytes.NewBuffer(make([]byte, 0, 16<<10)), make([]byte, 3000)
	d := &Dump{To: out, Bytes: 2000}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := d.Log("n1", 1, 2, p)
	runtime.ReadMemStats(&after)
	testkit.Must(t, err)
	if n := after.TotalAlloc - before.TotalAlloc; n > 0 {
		t.Errorf("%d bytes were allocated", n)
	}
	line := out.Bytes()
	if !bytes.Contains(line, []byte(" n1 1 2 3000 ")) || bytes.Count(line, []byte(`\x00`)) != 2000 {
		t.Errorf("the line is %.80s", line)
	}
}
