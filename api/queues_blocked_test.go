package api

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/engine"
)

// At a limit, a search leaves a key's last message where it is, and may then lose its turn to another partition.
// The retry of the job in front of that message must not pass for the end of the key's backlog.
func TestARetryAtALimitStrandsNoJobOfItsKey(t *testing.T) {
	const keys, each = 250, 4
	const others = 1100
	var full atomic.Bool
	f := newFixture(t, "auto", func(o *settings) {
		o.Loops = 1
		o.Engine = engine.New(engine.Config{Shards: 1, MemoryFull: full.Load})
	})
	takeAll := func() (all []takenMessage) {
		for some := f.takeNow("limit=1000").Messages; len(some) > 0; some = f.takeNow("limit=1000").Messages {
			all = append(all, some...)
		}
		return all
	}
	say := func(verdict string, all []takenMessage) {
		for some := range slices.Chunk(all, 1000) {
			var receipts []string
			for _, m := range some {
				receipts = append(receipts, m.Receipt)
			}
			f.expect(200, "POST", queuePath+verdict, `{"receipts":["`+strings.Join(receipts, `","`)+`"]}`)
		}
	}
	ack := func(all []takenMessage) { say("/ack", all) }
	f.queueFixture(2, `,"ordered":true`)
	for partition := range 2 {
		var lines strings.Builder
		for i := range keys * each {
			fmt.Fprintf(&lines, `{"key":"%d-%d","value":"%d"}`+"\n", partition, i/each, i%each)
		}
		f.expect(200, "POST", fmt.Sprint("/broker/topics/t/produce-ndjson?envelope=1&partition=", partition),
			lines.String())
	}
	full.Store(true) // so all but the first job of each key are deferred
	firsts := takeAll()
	full.Store(false)
	f.enqueueMany("", others)
	slow := takeAll()
	full.Store(true) // and now the group is at its limit

	ack(firsts)
	ack(f.takeNow(fmt.Sprint("limit=", 2*keys)).Messages)
	for some := f.takeNow("limit=51").Messages; len(some) > 0; some = f.takeNow("limit=51").Messages {
		byFirst := map[bool][]takenMessage{}
		for _, m := range some {
			byFirst[m.Attempt == 1] = append(byFirst[m.Attempt == 1], m)
		}
		say("/nack?delay_ms=0", byFirst[true])
		ack(byFirst[false])
	}

	full.Store(false)
	ack(slow)
	ack(takeAll())
	if got := f.expect(200, "GET", queuePath, ""); got["waiting"] != 0.0 {
		t.Errorf("takes find nothing, but the group is %v", got)
	}
}

// A take ends where it has to wait for the disk, so one load must bring many blocks, however far apart they are.
func TestScatteredDelayedJobsAreLoadedTogether(t *testing.T) {
	const due, apart = 40, 400
	f := newFixture(t, "auto", stopClock, func(o *settings) {
		o.Loops = 1
		o.Engine = engine.New(engine.Config{Shards: 1, JobBytesMax: 64 << 10})
	})
	f.queueFixture(1, "")
	f.enqueueMany("delay_ms=3600000", 1000) // these are kept as jobs
	for section := range 4 {
		var lines strings.Builder
		for i := range due / 4 {
			fmt.Fprintf(&lines, `{"value":"%d","delay_ms":1000}`+"\n", section*due/4+i)
			lines.WriteString(strings.Repeat(`{"value":"later","delay_ms":3600000}`+"\n", apart))
		}
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?envelope=1&partition=0", lines.String())
	}
	f.takeNow("")
	f.log.Set(func(l *memLog) { l.Cold = true })
	f.advance(2 * time.Second)
	got := f.takeNow("limit=1000").Messages
	for i, m := range got {
		if m.Value != fmt.Sprint(i) {
			t.Fatalf("job %d is %q", i, m.Value)
		}
	}
	if len(got) != due {
		t.Errorf("a take has %d of %d jobs", len(got), due)
	}
}
