package integration

import (
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

// Each save makes the one before obsolete, and a deleted pipeline needs none.
func TestSpaceOfSavedStatesComesBack(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const saves, stateBytes = 20, 3 << 20
	s := startSingle(t, oneLoop)
	s.HoldBackground()
	p := &pipetest.Driver{TB: t, Do: s.do}
	in := &pipetest.Stream{Topic: "p", Kind: pipetest.Join, Keys: stateBytes >> 10, Partitions: 1, PadBytes: 1 << 10}
	p.Begin(in)
	p.Feed(in, in.Keys)
	saveOften := func() {
		t.Helper()
		before := withoutSpares(s.Server)
		for range saves {
			p.Feed(in, 3)
			p.Settled("p")
			s.must("POST", "/broker/pipelines/p/pause", "")
			p.Await("p", "has saved its state", func(d pipetest.Description) bool { return d.MemoryBytes == 0 })
			s.must("POST", "/broker/pipelines/p/resume", "")
		}
		if grown := withoutSpares(s.Server) - before; grown < saves*stateBytes/2 {
			t.Fatalf("%d saves have added only %d bytes", saves, grown)
		}
	}
	saveOften()
	shrinksTo(t, s.Server, occupied(s.Server)/2)
	s.crash()
	s.HoldBackground()
	saveOften()
	p.Post(in.End()...)
	p.Verify("p", in)
	s.must("DELETE", "/broker/pipelines/p", "")
	shrinksTo(t, s.Server, occupied(s.Server)/2)
	testkit.Must(t, s.Stop())
	mustPassCheck(t, s.Server)
}
