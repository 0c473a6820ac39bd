package broker

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// newCrowdedTopic has full memory, and a topic whose partition 0 takes no more groups.
func newCrowdedTopic(t *testing.T) (*fixture, *engine.Topic) {
	var full atomic.Bool
	f := newFixture(t, 1, func(o *Options) { o.MemoryFull = full.Load })
	topic := f.create("t", 2)
	full.Store(true)
	for i := range alwaysAllowedPerPartition {
		_, err := f.call().ResetGroup(Reset{Group: fmt.Sprint("g", i), Topic: "t", Partition: new(uint32)})
		testkit.Must(t, err)
	}
	return f, topic
}

func TestFullMemoryRefusesAResetOnlyForANewGroup(t *testing.T) {
	f, _ := newCrowdedTopic(t)
	for group, want := range map[string]error{"g0": nil, "new": problem.MemoryFull} {
		if _, err := f.call().ResetGroup(Reset{Group: group, Topic: "t"}); !errors.Is(err, want) {
			t.Errorf("group %s: %v, want %v", group, err, want)
		}
	}
}

func TestFullMemoryRefusesACommitOnlyWhereTheGroupIsNew(t *testing.T) {
	f, topic := newCrowdedTopic(t)
	crowded, other := topic.Partition(0), topic.Partition(1)
	refused, err := f.call().SetOffsets([]byte("new"), map[*engine.Partition]Committed{crowded: {}, other: {}},
		func() error { return nil })
	if err != nil || len(refused) != 1 || !errors.Is(refused[crowded], problem.MemoryFull) {
		t.Errorf("%v; refused: %v", err, refused)
	}
}

// Once a partition has forgotten a producer, those with lower ids may begin at any sequence number.
func TestFullMemoryRefusesANewProducerAtAnySequence(t *testing.T) {
	var later atomic.Int64
	var full atomic.Bool
	f := newFixture(t, 1, func(o *Options) {
		o.MemoryFull, o.ClockCorrection = full.Load, func() time.Duration { return time.Duration(later.Load()) }
	})
	p := f.create("t", 1).Partition(0)
	produce := func(id uint64, first uint32) error {
		return <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
			to, err := l.Appender(1, record.RecordHeaderBytes+commandBytes, p)
			if err == nil {
				_, err = to.AppendSequenced(p, engine.Sequence{Producer: id, First: first, Count: 1},
					func(int) *record.Record { return new(record.Record) })
			}
			return to.Batch(), err
		})
	}
	testkit.Must(t, produce(100, 0))
	later.Store(int64(48 * time.Hour))
	for id := range uint64(alwaysAllowedPerPartition) {
		testkit.Must(t, produce(id, 0))
	}
	full.Store(true)
	testkit.Must(t, produce(0, 1))
	if err := produce(99, 1); !errors.Is(err, problem.MemoryFull) {
		t.Error(err)
	}
}
