package broker

import (
	"context"
	"errors"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// A step may run several times, and its result must be that of the last run alone.

// clusterWithoutLease has a leader that runs a step again after a barrier, unless the step has written.
type clusterWithoutLease struct{ leadingCluster }

func (*clusterWithoutLease) Leased() bool                      { return false }
func (*clusterWithoutLease) ReadBarrier(context.Context) error { return nil }

func TestAStreamIsListedOnceByALeaderWithoutALease(t *testing.T) {
	f := newFixture(t, 1, func(o *Options) { o.Cluster = new(clusterWithoutLease) })
	testkit.Must(t, <-f.write(engine.StreamLog, func(l *Loop) (*record.Batch, error) {
		made, err := l.streams.Create(
			&engine.StreamSpec{ContentType: "text/plain"}, &engine.StreamWrite{Path: []byte("s")})
		return made.Batch, errors.Join(err, made.Refusal)
	}))
	if found, next, err := f.call().ListStreams("", "", 10); len(found) != 1 || next != "" || err != nil {
		t.Errorf("%d streams, and then %q: %v", len(found), next, err)
	}
}

// The first offset is refused, and the second has to wait for another group's expiry. Then both are set.
func TestAnOffsetThatALaterRunSetsIsNotRefused(t *testing.T) {
	f := newFixture(t, 1)
	topic := f.create("t", 2)
	p, q := topic.Partition(0), topic.Partition(1)
	f.commitAt(p, 0, "old")
	f.sweep(groupTicks, p, "old")
	f.hold()
	swept := f.begin(func(*Call) error { return f.SweepGroups() })
	f.awaitCommits(1)

	asked := 0
	may := func() error {
		asked++
		switch asked {
		case 1:
			return errors.New("not just now")
		case 2:
			f.log.Release() // The loop hears of it after this run.
		}
		return nil
	}
	refused, err := f.call().SetOffsets([]byte("g"), map[*engine.Partition]Committed{p: {}, q: {}}, may)
	testkit.Must(t, errors.Join(err, <-swept))
	set := 0
	_, err = f.call().Positions("g", func(Position) { set++ })
	if set != 2 || len(refused) != 0 || err != nil {
		t.Errorf("%d offsets are set, and %d refused: %v", set, len(refused), err)
	}
}
