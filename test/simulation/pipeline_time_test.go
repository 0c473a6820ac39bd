//go:build sim

package simulation

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

const closesWithin = 2 * time.Second

var quietShapes = []shape{{"tumbling", 5000, 5000}, {"hopping", 6000, 2000}, {"session", 3000, 0}, {"left", 2000, 0}}

// rowsWithin wants all rows so long after the windows of the readings so far have ended, and none of the last before.
func (f *flow) rowsWithin(d time.Duration) {
	testkit.Must(f, f.readInputs())
	var endMs int64
	want := f.results(slices.Collect(maps.Values(f.stored)), f.topics)
	for _, row := range want {
		endMs = max(endMs, row.endMs)
	}
	if f.joins() { // A partner may be one size later.
		endMs += f.sizeMs
	}
	time.Sleep(time.Until(time.UnixMilli(endMs + f.latenessMs - 100)))
	if rows, err := f.readRows(); err != nil || len(rows) >= len(want) {
		f.Errorf("%s has %d of its %d rows before the last window has ended: %v", f.name, len(rows), len(want), err)
	}
	time.Sleep(d)
	testkit.Must(f, f.checkRows())
}

func (f *flow) sendOne() { testkit.Must(f, f.send(f.admin(), f.next(f.topics[0], 0))) }

func TestAQuietWindowClosesInTimeAndIdlePipelinesWriteNothing(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: time.Millisecond})
	for _, s := range quietShapes {
		f := w.newFlow(s.kind, s)
		f.create()
		for _, f.latenessMs = range []int64{0, 1500} {
			w.main.do("PUT", f.path(), "{"+f.definition(0)+"}")
			time.Sleep(time.Minute)
			f.sendOne()
			f.rowsWithin(closesWithin)
		}
	}
	devices := w.newDevices(shape{"tumbling", 5000, 5000}, false)
	devices.create()
	devices.rowsWithin(closesWithin)

	time.Sleep(time.Minute)
	index, writes := w.main.highestIndex(), w.main.durableWrites()
	time.Sleep(10 * time.Minute)
	if w.main.highestIndex() != index || w.main.durableWrites() != writes {
		t.Errorf("idle pipelines have made %d entries and %d synced writes",
			w.main.highestIndex()-index, w.main.durableWrites()-writes)
	}
}

// A window closes by the clock alone, so no message says how far that was. The next stamps must still come after it.
func TestNoMessageIsLateWhenTheClockGoesBack(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: time.Millisecond})
	s := w.main
	w.made["clock"]++
	for _, sh := range quietShapes {
		w.newFlow(sh.kind, sh).create()
	}
	sendToAll := func() {
		for _, f := range w.flows {
			f.sendOne()
		}
	}
	setClocks := func(skew time.Duration) {
		for _, n := range s.members {
			n.skew = skew
		}
	}
	for _, then := range []func(){
		func() {},
		func() { s.leader().crash(true, lateBy) },
		func() { s.others(s.leader())[0].takeLead() },
		func() { blackout(s.members[0], time.Second) },
	} {
		sendToAll()
		setClocks(30 * time.Second)
		time.Sleep(15 * time.Second)
		sendToAll()
		time.Sleep(10 * time.Second)
		setClocks(0)
		then()
		time.Sleep(2 * lateBy)
		s.awaitReady()
		sendToAll()
		time.Sleep(2 * time.Minute)
		for _, f := range w.flows {
			testkit.Must(t, f.checkRows())
		}
	}
}

// A pipeline looks at a clock that is ahead for a moment, in which nothing is written. The stamps then stand still at
// that time, and must do so after a restart too.
func TestNoMessageIsLateAfterAClockWasAheadForAMoment(t *testing.T) {
	w := newWorld(t, setup{nodes: 1})
	n := w.main.members[0]
	w.made["clock"]++
	short, long := w.newFlow("short", quietShapes[0]), w.newFlow("long", shape{"session", time.Hour.Milliseconds(), 0})
	short.create()
	long.create()
	time.Sleep(10*time.Second + 300*ms) // away from the server's own looks at the clock
	long.sendOne()
	time.Sleep(30*time.Second - 50*ms) // after which a pipeline looks again
	n.skew = 50 * time.Second
	time.Sleep(100 * ms)
	n.skew = 0
	short.sendOne()
	time.Sleep(time.Second)
	n.crash(false, 0)
	w.main.awaitReady()
	short.sendOne()
	time.Sleep(3 * time.Minute)
	testkit.Must(t, short.checkRows())
	for _, e := range short.stored {
		if e.ms < e.AtMs+time.Second.Milliseconds() {
			t.Errorf("%v has the time %s, which is not ahead", e.reading, timeOfDay(e.ms))
		}
	}
}

// The pipeline has no option for wrong clocks. A time ahead of its arrival does not count, nor after a failover.
func TestAWrongClockMakesNoOtherDeviceLate(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: time.Millisecond})
	f := w.newDevices(shape{"tumbling", 2000, 2000}, false)
	f.create()
	for i := range 30 {
		f.sendOne()
		time.Sleep(time.Second / 2)
		if i%10 == 9 {
			w.main.leader().crash(true, lateBy)
			time.Sleep(2 * lateBy)
		}
		wrong := f.next(f.topics[0], 1)
		wrong.AtMs += (50 * time.Minute).Milliseconds()
		testkit.Must(t, f.send(f.admin(), wrong))
		time.Sleep(time.Second / 2)
	}
	f.sendOne()
	time.Sleep(15 * time.Second)
	testkit.Must(t, f.checkRows())
}

func TestAPipelineWaitsForMemoryAndGoesOnByItself(t *testing.T) {
	w := newWorld(t, setup{nodes: 1})
	w.pipelineBytes = 800 << 10
	w.main.members[0].crash(false, 0)
	w.main.awaitReady()
	pipePieceBytesMax = 4 << 10
	fill := func(f *flow, devices int) {
		var batch []*reading
		for device := range devices {
			if batch = append(batch, f.next(f.topics[0], device)); len(batch) == 500 {
				testkit.Must(t, f.send(f.admin(), batch...))
				batch = nil
			}
		}
		time.Sleep(2 * time.Second)
	}
	first, second := w.newFlow("first", shape{"session", 60_000, 0}), w.newFlow("second", shape{"session", 5000, 0})
	for _, f := range w.flows {
		f.create()
		fill(f, 3000)
	}
	time.Sleep(30 * time.Second)
	if status, err := second.describe(); err != nil || !strings.Contains(status.Reason, "memory") {
		t.Fatalf("the second pipeline does not wait for memory: %+v, %v", status, err)
	}
	time.Sleep(2 * time.Minute) // in which the first closes its windows
	testkit.Must(t, first.checkRows())
	testkit.Must(t, second.checkRows())
}
