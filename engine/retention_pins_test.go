package engine

import (
	"strings"
	"testing"
)

func (w *world) produceEach(p *Partition, count, size int) {
	w.t.Helper()
	for range count {
		if _, err := w.produce(p, strings.Repeat("v", size), ""); err != nil {
			w.t.Fatal(err)
		}
		w.commit()
	}
}

func (w *world) wantFloorAfterRetention(p *Partition, from, to uint64) {
	w.t.Helper()
	w.retain()
	if p.Floor() < from || p.Floor() > to {
		w.t.Fatalf("the floor is %d, want %d to %d", p.Floor(), from, to)
	}
}

func TestPinsDelayTheSizeLimitUpToABound(t *testing.T) {
	const size = 512 << 10
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	w.retention(RetentionUpdate{Scope: EveryTopic, SetMaxBytes: true, Policy: Policy{MaxBytes: 2 * size}})
	w.produceEach(p, 10, size)
	slow, _ := w.e.Pin(p, 0)
	fast, _ := w.e.Pin(p, 5)
	w.wantFloorAfterRetention(p, 0, 0)
	slow.Move(3)
	w.wantFloorAfterRetention(p, 3, 3)
	slow.Release()
	w.wantFloorAfterRetention(p, 5, 5)
	w.produceEach(p, pinnedBytesMin/size, size)
	w.wantFloorAfterRetention(p, p.Next()-3, p.Next())
	fast.Release()
	if len(w.e.pins.of)+len(w.e.pins.decided) > 0 {
		t.Error("left behind:", w.e.pins.of, w.e.pins.decided)
	}
	sameState(t, w.e, w.recovered(Config{}, nil, 0))
}

func TestPinsDelayTheTTLUpToABound(t *testing.T) {
	for ttl, delay := range map[uint64]uint64{20_000: 20_000, 24 * pinnedMsMax: pinnedMsMax} {
		w := newWorld(t, Config{})
		p := w.topic("t", 1).Partition(0)
		w.retention(RetentionUpdate{Scope: EveryTopic, SetTTL: true, Policy: Policy{TTLMs: ttl}})
		w.produceEach(p, 1, 1)
		w.e.Pin(p, 0)
		w.later(ttl + delay - 1000)
		w.wantFloorAfterRetention(p, 0, 0)
		w.later(2000)
		w.wantFloorAfterRetention(p, 1, 1)
	}
}

func TestAPinLearnsOfAFloorInFlight(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	w.retention(RetentionUpdate{Scope: EveryTopic, SetTTL: true, Policy: Policy{TTLMs: 1000}})
	w.produceEach(p, 3, 1)
	w.later(5000)
	p.owner.Floors().Retain(w.open[p.Shard()], 10)
	if _, floor := w.e.Pin(p, 0); floor != 3 || p.Floor() != 0 {
		t.Errorf("the pin was told %d while the floor is %d", floor, p.Floor())
	}
}

// Else the export of a pattern could keep that much in each of thousands of small topics.
func TestPinnedTopicsShareWhatTheyMayKeepBeyondTwiceTheirLimits(t *testing.T) {
	const size, topics = 512 << 10, 4
	w := newWorld(t, Config{})
	w.retention(RetentionUpdate{Scope: EveryTopic, SetMaxBytes: true, Policy: Policy{MaxBytes: size}})
	var all []*Partition
	for n := range topics {
		p := w.topic(strings.Repeat("t", n+1), 1).Partition(0)
		w.e.Pin(p, 0)
		w.produceEach(p, 4, size)
		all = append(all, p)
	}
	w.wantFloorAfterRetention(all[0], 0, 0)
	var kept uint64
	for _, p := range all {
		w.produceEach(p, pinnedBytesMin/size/3, size)
	}
	w.retain()
	for _, p := range all {
		kept += p.Bytes()
	}
	if kept > pinnedBytesMin+2*topics*size {
		t.Errorf("the topics have %d MiB", kept>>20)
	}
}
