//go:build sim

package simulation

import (
	"bytes"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
)

// A shipper forms its batches anew after a failure, so they overlap with what is stored and with what is under way.
func TestOverlappingBatchesStoreEachLineOnce(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, roundTrip: trip, disk: aoftest.Speed{Latency: ms}, flags: severalShards})
	w.main.createTopic("t", 6)
	var all []*message
	for range 1500 {
		all = append(all, w.newMessage(20))
	}
	var shippers sync.WaitGroup
	for range 2 {
		c := w.connect(client.Options{}, w.main.members...)
		shippers.Go(func() {
			for done := 0; done < len(all); done += 10 {
				w.await("a batch", func() error {
					var lines [][]byte
					for _, m := range all[max(0, done-rand.N(10)):min(len(all), done+10+rand.N(10))] {
						lines = append(lines, m.value())
					}
					var answer struct{}
					return call(c, "POST", "/broker/topics/t/produce-ndjson?format=raw&idempotency_key_from=json:n",
						string(bytes.Join(lines, []byte("\n"))), &answer)
				})
			}
		})
	}
	for range 3 {
		time.Sleep(300*ms + rand.N(trip))
		w.main.leader().crash(true, time.Second)
		w.await("a leader", func() error { return call(w.main.admin(), "POST", "/kv/a/b", "", &struct{}{}) })
	}
	shippers.Wait()
	var counts map[*message]int
	w.await("the topic", func() (err error) {
		counts, err = w.main.view().count("t")
		return err
	})
	for _, m := range all {
		if counts[m] != 1 {
			t.Fatalf("%v is stored %d times", m, counts[m])
		}
	}
}
