//go:build sim

package simulation

import (
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/test/testkit"
)

// A write goes to the leader, from there to the followers' disks, and back. The leader's own sync is not waited for.
func TestALoneWriteTakesTwoRoundTripsAndOneSyncedWrite(t *testing.T) {
	const roundTrip, syncedWrite = 10 * time.Millisecond, 7 * time.Millisecond
	w := newWorld(t, setup{nodes: 3, roundTrip: roundTrip, disk: aoftest.Speed{Latency: syncedWrite}})
	w.main.createTopic("t", 1)
	c := w.connect(client.Options{}, w.main.leader())
	for i := range 20 {
		time.Sleep(time.Second + time.Duration(i)*time.Millisecond) // so that it meets the heartbeats at any point
		before, began := w.main.durableWrites(), time.Now()
		_, err := c.Produce(ctx, "t", client.Message{Value: []byte("alone")})
		testkit.Must(t, err)
		took, writes := time.Since(began), w.main.durableWrites()-before
		if i > 0 && (took != 2*roundTrip+syncedWrite || writes != 3) { // the first also connects
			t.Errorf("write %d has taken %v, and %d synced writes on the three nodes", i, took, writes)
		}
	}
}

// durableWrites counts those of all nodes.
func (s *site) durableWrites() (n int) {
	for _, m := range s.members {
		n += m.disk.Traffic().DurableWrites
	}
	return n
}
