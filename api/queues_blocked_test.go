package api

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/engine"
)

// At a limit, a search leaves a key's last message where it is, and may then lose its turn to another partition.
// The retry of the job in front of that message must not pass for the end of the key's backlog.
func TestARetryAtALimitStrandsNoJobOfItsKey(t *testing.T) {
	const keys, each, others = 250, 4, 1100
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
	ack := func(all []takenMessage) {
		for _, m := range all {
			f.verdict(200, "ack", m, "")
		}
	}
	f.queueFixture(2, `,"ordered":true`)
	for partition := range 2 {
		var lines strings.Builder
		for i := range keys * each {
			fmt.Fprintf(&lines, `{"key":"%d-%d","value":"%d"}`+"\n", partition, i/each, i%each)
		}
		f.expect(200, "POST", fmt.Sprint("/broker/topics/t/produce-ndjson?envelope=1&partition=", partition),
			lines.String())
	}
	full.Store(true) // so all but two jobs of each key are deferred
	firsts := takeAll()
	full.Store(false)
	f.enqueueMany("", others)
	slow := takeAll()
	full.Store(true) // and now the group is at its limit

	ack(firsts)
	ack(f.takeNow(fmt.Sprint("limit=", 2*keys)).Messages)
	for some := f.takeNow("limit=3").Messages; len(some) > 0; some = f.takeNow("limit=3").Messages {
		for _, m := range some {
			if m.Attempt == 1 {
				f.verdict(200, "nack", m, "delay_ms=0")
			} else {
				f.verdict(200, "ack", m, "")
			}
		}
	}

	full.Store(false)
	ack(slow)
	ack(takeAll())
	if got := f.expect(200, "GET", queuePath, ""); got["waiting"] != 0.0 {
		t.Errorf("takes find nothing, but the group is %v", got)
	}
}
