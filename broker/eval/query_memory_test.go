package eval

import (
	"strings"
	"testing"
)

func TestQueriesShareTheirMemory(t *testing.T) {
	const mib = 1 << 20
	limit := int64(32 * mib)
	m := NewQueryMemory(func() int64 { return limit })
	large, other := queryClaim{budget: m}, queryClaim{budget: m}
	small := queryClaim{budget: m}
	if large.resize(29*mib) || large.crowded(0) || !large.resize(28*mib) {
		t.Fatal("one query must get seven eighths, and no more")
	}
	if other.resize(2*mib) || !other.crowded(0) || !small.resize(mib) {
		t.Error("the last eighth must be for small queries")
	}
	if !large.resize(10*mib) || !other.resize(2*mib) {
		t.Error("a query that shrinks must make room")
	}
	limit = 12 * mib
	large.checkBudget()
	small.checkBudget()
	if large.resize(10*mib) || !small.resize(mib) {
		t.Error("a budget that shrinks must stop only large queries")
	}
	for _, c := range []*queryClaim{&large, &other, &small} {
		c.release()
	}
	if m.Used() != 0 {
		t.Errorf("%d bytes are left", m.Used())
	}
}

// A sort asks for more than it needs, and goes on without it.
func TestMemoryThatWasRefusedIsNotCounted(t *testing.T) {
	const mib = 1 << 20
	m := NewQueryMemory(func() int64 { return 32 * mib })
	task := Task{env: &Env{QueryMemory: m}, worker: new(Worker), memory: queryClaim{budget: m}}
	if !task.holdMemory(24*mib) || task.holdMemory(30*mib) || !task.reserve(streamBytes) {
		t.Error("there is no memory for a stream")
	}
}

func TestARefusalNamesTheMemoryThatTheQueryCouldHave(t *testing.T) {
	const mib = 1 << 20
	m := NewQueryMemory(func() int64 { return 32 * mib })
	task := Task{env: &Env{QueryMemory: m}, worker: new(Worker), memory: queryClaim{budget: m}}
	other := queryClaim{budget: m}
	if !other.resize(6*mib) || task.holdMemory(23*mib) {
		t.Fatal("both have their memory")
	}
	if err := task.truncated("memory", ""); !strings.Contains(err.Error(), "more than the 22 MiB") {
		t.Error(err)
	}
}
