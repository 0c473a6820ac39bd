package api

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

// A rocket partition's first message after a start or a change of leader waits for the log, for a range of offsets.
func TestEnvelopesThatWaitForARocketsOffsetsAreCounted(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const clients = 100
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	f := newFixture(t, "auto")
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":1,"mode":"rocket"}`)
	f.log.Set(func(m *memLog) { m.Hold = true })
	defer f.log.Release()
	before := heap()
	for range clients {
		c, _ := f.dial()
		fmt.Fprint(c, post(envelopesT+"&timeout_ms=60000", manyEnvelopes))
	}
	waitFor(t, "the range's commit to begin", func() bool { return f.log.Commits() > 0 })
	time.Sleep(time.Second)
	kept, counted := heap()-before, f.server.envelopeMemory.Stats().Used+f.broker.Uploads().Writers.Stats().Used
	if bodies := clients * len(manyEnvelopes); kept > counted+3*bodies {
		t.Errorf("%d bytes of bodies keep %d bytes, of which %d are counted", bodies, kept, counted)
	}
	f.log.Release()
	partition, all := f.broker.Engine().Topic([]byte("t")).Partition(0), clients*strings.Count(manyEnvelopes, "\n")
	waitFor(t, "all messages", func() bool { return partition.Next() == uint64(all) })
}
