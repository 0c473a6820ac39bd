package api

import (
	"strings"
	"testing"

	"ayder/aof"
)

// Batches are small on a full disk, so a reset needs more of them than may be in flight.
func TestResetOfManyPartitionsOnAFullDisk(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) {
		o.Shortage, o.ShortBatchBytes = func() aof.Shortage { return aof.NoData }, 16<<10
	})
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1024}`)
	f.log.Set(func(m *memLog) { m.Refusal = aof.ErrNoSpace })
	name := strings.Repeat("g", 40)
	group := "/broker/groups/" + name
	if status, m := f.call("POST", group+"/reset", `{"topic":"t","to":"latest"}`); status != 200 {
		t.Fatal(status, m)
	}
	topic := f.broker.Engine().Topic([]byte("t"))
	f.server.loops[0].on(func() {
		for i := range topic.Partitions() {
			if !topic.Partition(i).HasGroup([]byte(name)) {
				t.Errorf("partition %d was left out", i)
			}
		}
	})
	if status, m := f.call("DELETE", group, ""); status != 200 || m["deleted"] != true {
		t.Fatal(status, m)
	}
}

// Where only unfinished jobs are retained, it is the workers or a purge that free space.
func TestPausedQueueResumesOnAFullDisk(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) {
		o.Shortage, o.ShortBatchBytes = func() aof.Shortage { return aof.NoData }, aof.ShortBatchBytes
	})
	f.queueFixture(1024, `,"paused":true`) // a purge of so many partitions may not fit a small batch
	f.enqueue("", "v")
	f.log.Set(func(m *memLog) { m.Refusal = aof.ErrNoSpace })
	f.expect(200, "POST", queuePath+"/resume", "")
	f.takeOne("")
	f.expect(200, "POST", queuePath+"/purge", "")
	f.expect(507, "PUT", queuePath+"2", "{}")
}
