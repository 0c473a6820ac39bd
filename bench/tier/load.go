package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ayder/bench/events"
	"ayder/test/testkit"
)

const (
	topic       = "events"
	partitions  = 16
	connections = 16
	batchMax    = 1000
)

// load is an open loop: requests are due at fixed times, however long earlier ones take. The lines are
// no envelopes, whose parsing would take more time than the uploads, and would hide their effect.
type load struct {
	bodies     [][]byte
	batch      int           // events in a body
	valueBytes float64       // in a body, on average
	interval   time.Duration // between two requests
}

func newLoad(batch int, rateMB float64) *load {
	l := &load{batch: batch}
	all := events.New()
	size := 0
	// With an odd number of bodies, a partition gets them all before it gets one again. Repeats within a row group
	// would make the files too small.
	count := (len(all)/batch - 1) | 1
	for some := range slices.Chunk(all[:count*batch], batch) {
		var body []byte
		for _, event := range some {
			size += len(event)
			at := time.Duration(float64(size) / rateMB * 1e3)
			body = append(append(body, events.WithTime(event, at)...), '\n')
		}
		l.bodies = append(l.bodies, body)
	}
	l.valueBytes = float64(size) / float64(count)
	l.interval = time.Duration(l.valueBytes / rateMB * 1e3)
	return l
}

// send makes the requests that are due in a span of time, from the one with the number first. It returns their waits.
func (l *load) send(addr string, first int, span time.Duration) ([]time.Duration, error) {
	waits, errs := make([]time.Duration, max(1, span/l.interval)), make([]error, connections)
	began := time.Now()
	var senders sync.WaitGroup
	for i := range connections {
		senders.Go(func() { errs[i] = l.sendShare(addr, first, i, began, waits) })
	}
	senders.Wait()
	return waits, errors.Join(errs...)
}

// sendShare is one connection. A request that an earlier one has held up counts from when it was due. Any other counts
// from when it was sent, because Go's timer is late by about as much as a write takes, which would hide a difference.
func (l *load) sendShare(addr string, first, share int, began time.Time, waits []time.Duration) error {
	client, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer client.Close()
	for i := share; i < len(waits); i += connections {
		target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=%d", topic, (first+i)%partitions)
		from := began.Add(time.Duration(i) * l.interval)
		if early := time.Until(from); early > 0 {
			time.Sleep(early)
			from = time.Now()
		}
		if err := testkit.Succeeded(client.Post(target, l.bodies[(first+i)%len(l.bodies)])); err != nil {
			return err
		}
		waits[i] = time.Since(from)
	}
	return nil
}
