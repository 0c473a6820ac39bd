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

// A program that has had no answer, and is refused when it tries again, concludes that its write is stored. So the
// refusal must wait until that is true, on a single server too.
func TestARefusalWaitsForTheWriteThatItReveals(t *testing.T) {
	const syncedWrite = 100 * time.Millisecond
	w := newWorld(t, setup{nodes: 1, disk: aoftest.Speed{Latency: syncedWrite}})
	w.main.createTopic("t", 1)
	time.Sleep(time.Minute)
	for _, write := range [][2]string{
		{"PUT", "/kv/locks/a?cas=0"}, {"POST", "/broker/topics/t/produce?expected_offset=0"},
	} {
		began := time.Now()
		go func() { w.must("the write", call(w.main.admin(), write[0], write[1], "x", nil)) }()
		time.Sleep(time.Millisecond)
		if err := call(w.main.admin(), write[0], write[1], "x", nil); err == nil || time.Since(began) < syncedWrite {
			t.Errorf("%s: %v, after %v", write[1], err, time.Since(began))
		}
	}
}

// A leader whose disk is slow goes on at the pace of the others.
func TestALeaderDoesNotWaitForItsOwnDisk(t *testing.T) {
	const roundTrip, syncedWrite = 2 * time.Millisecond, time.Millisecond
	w := newWorld(t, setup{nodes: 3, roundTrip: roundTrip, disk: aoftest.Speed{Latency: syncedWrite}})
	w.main.createTopic("t", 1)
	leader := w.main.leader()
	leader.disk.SetSpeed(aoftest.Speed{Latency: 100 * syncedWrite})
	for i := range 50 {
		time.Sleep(10 * time.Millisecond)
		began := time.Now()
		_, err := leader.direct().Produce(ctx, "t", client.Message{Value: []byte("x")})
		testkit.Must(t, err)
		if took := time.Since(began); i > 0 && took != 2*roundTrip+syncedWrite {
			t.Errorf("write %d has taken %v", i, took)
		}
	}
}

// A node is away while another's disk is replaced, and an install takes it past the removal. When it leads, it must not
// take the new disk for one that was emptied behind the cluster's back.
func TestAnInstallSkipsAReplacement(t *testing.T) {
	w := newWorld(t, setup{nodes: 5, roundTrip: time.Millisecond})
	w.start()
	s := w.main
	away, replaced := s.members[0], s.members[4]
	w.made["wipe"]++
	away.hold(true)
	replaceNode(replaced, 0)
	replaced.hold(true)
	s.fillSegments(6)
	time.Sleep(time.Minute)     // in which the removal is reclaimed
	blackout(away, time.Second) // so that it is in nobody's cache
	away.release()
	s.await("the node that was away leads", func() error {
		return firstError(away.ready, func() error {
			return call(s.admin(), "POST", "/ha/transfer", `{"node_id":"n1"}`, nil)
		})
	})
	replaced.release()
	w.finish()
}

// A power cut ends no connection. If the leader is back and elected again at once, its followers see no other leader,
// and their heartbeats hide from a client that the stream which they forward is dead.
func TestAForwardedStreamEndsWithItsLeadersTerm(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: time.Millisecond})
	s, seen := w.main, ""
	leader := s.leader()
	for _, n := range s.others(leader) { // so that they do not call an election first
		n.flags = longLease
		n.crash(false, 0)
		s.awaitReady()
	}
	follower := w.connect(client.Options{NoRedirects: true}, s.others(leader)[0])
	go func() {
		for change, err := range follower.KV("n").Watch(ctx, "") {
			w.must("the watch", err)
			seen = change.Key
		}
	}()
	for _, key := range []string{"a", "b", "c"} {
		time.Sleep(time.Minute)
		leader.crash(true, 0)
		s.do("PUT", "/kv/n/"+key, "x")
		time.Sleep(5 * time.Second)
		if seen != key {
			t.Errorf("the watch has not seen the key %s", key)
		}
	}
}
