package eval

import "testing"

func TestQueriesShareTheirMemory(t *testing.T) {
	const mib = 1 << 20
	limit := int64(32 * mib)
	m := NewQueryMemory(func() int64 { return limit })
	large, other := queryClaim{budget: m}, queryClaim{budget: m}
	small := queryClaim{budget: m}
	if large.resize(29*mib) || large.crowded() || !large.resize(28*mib) {
		t.Fatal("one query must get seven eighths, and no more")
	}
	if other.resize(2*mib) || !other.crowded() || !small.resize(mib) {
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
