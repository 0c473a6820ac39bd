//go:build sim

package simulation

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/test/testkit"
)

// produceToAll writes a value to each partition, in one atomic request.
func produceToAll(c *client.Client, value []byte) error {
	var ops []client.Op
	for p := range 4 {
		ops = append(ops, client.ProduceOp("t", client.Message{Value: value}, client.ToPartition(p)))
	}
	_, err := c.Atomic(ctx, ops)
	return err
}

// Each round adds two batches to a loop, however many that has in flight.
func TestRoundsOverlapOnALoopWithAFullWindow(t *testing.T) {
	s := slowDiskAlone.with("--loops=4", "--shards=3", "--commits-in-flight=2")
	l := newOpenLoad(t, s, func(c *client.Client) error {
		if rand.N(10) > 0 {
			return produceOne(c)
		}
		return produceToAll(c, []byte("x"))
	})
	l.run(2000, time.Second)
}

func TestLargeRoundsKeepTheLeastWindow(t *testing.T) {
	l := newOpenLoad(t, slowDiskAlone.with(severalShards...), produceOne)
	l.run(400, 2*time.Second) // in which the window grows
	n := l.main.leader()
	n.disk.SetSpeed(aoftest.Speed{Latency: time.Second})
	var writes sync.WaitGroup
	defer writes.Wait()
	for range 12 {
		c := l.connect(client.Options{}, n)
		writes.Go(func() { testkit.Must(l, produceToAll(c, bytes.Repeat([]byte("x"), 150<<10))) })
		time.Sleep(10 * ms)
	}
	metrics, err := n.direct().Do(ctx, client.Request{Path: "/metrics"})
	testkit.Must(t, err)
	_, rest, _ := strings.Cut(string(metrics.Body), "\nayder_atomic_rounds_total ")
	if rounds, _, _ := strings.Cut(rest, "\n"); rounds != "2" {
		t.Errorf("%s rounds of 600 KiB are in flight", rounds)
	}
}
