package broker

import (
	"fmt"
	"strings"
	"testing"

	"ayder/engine"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// spreadGroup has group g commit in more partitions than any turn takes, and returns how many.
func (f *fixture) spreadGroup() (partitions int) {
	for ; partitions <= captureSteps; partitions += engine.TopicPartitionsMax {
		t := f.create(fmt.Sprint("t", partitions), engine.TopicPartitionsMax)
		_, err := f.call().ResetGroup(Reset{Group: "g", Topic: t.Name()})
		testkit.Must(f.t, err)
	}
	return partitions
}

func TestPositionsAreVisitedBesideTheLoops(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, loops)
		want := f.spreadGroup()
		visits := 0
		seen := map[*engine.Partition]bool{}
		_, err := f.call().Positions("", func(p Position) {
			visits++
			if visits == 1 {
				served := f.begin(func(c *Call) error { return c.OnEachLoop(func(*Loop) {}) })
				testkit.Eventually(f.t, "the loops to serve somebody else", func() bool { return len(served) > 0 })
			}
			seen[p.Partition] = true
		})
		if err != nil || visits != want || len(seen) != want {
			t.Fatalf("%d visits of %d partitions, want %d: %v", visits, len(seen), want, err)
		}
		_, err = f.call().DeleteGroup("g")
		testkit.Must(f.t, err)
		_, err = f.call().Positions("g", func(p Position) { t.Fatal("not deleted:", p) })
		testkit.Must(f.t, err)
	}
}

func TestWritesCountTheirSteps(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 3)
	c, order := f.call(), ""
	testkit.Must(f.t, c.writeEach(c.allPartitions, func(l *Loop, _ *engine.Partition) (*record.Batch, int, error) {
		order += "put "
		l.net.Post(func() { order += "turn " })
		return nil, walkSteps, nil
	}))
	f.on(Catalogue, func(*Loop) {})
	want := "put turn put turn put turn "
	if invariant.Enabled { // Each step runs twice, and so does each put but the last.
		want = strings.Repeat("put put put put turn turn turn turn ", 2) + "put put turn turn "
	}
	if order != want {
		t.Fatal(order)
	}
}

func TestCheckpointOfManyTurnsIsWhole(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, loops)
		missing := f.spreadGroup()
		payload := make(chan []byte)
		f.Capture(func(all []*engine.Capture) { payload <- engine.EncodeCaptures(all) })
		e := engine.New(engine.Config{})
		testkit.Must(f.t, e.Restore(<-payload))
		for _, p := range Partitions(e.Topics()...) {
			p.EachGroup(func(string, uint64) { missing-- })
		}
		if missing != 0 {
			t.Fatalf("%d loops: %d offsets are missing", loops, missing)
		}
	}
}
