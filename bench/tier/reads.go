package main

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	replays   = 4
	firstPage = 1000 // messages
)

// The figures of -reads, besides the waits.
const (
	pageRequests = "requests to the store for a first page"
	pageTime     = "time for a first page, ms"
	coldReplay   = "one replay, MB/s"
	replayRate   = "replays of each turn, MB/s together"
	fetchRate    = "from the store in each turn, MB/s of files"
)

var (
	shownOnce      = []string{pageRequests, pageTime, coldReplay}
	shownWithReads = []string{rate, p50, p99, p999, turnP50, turnP99, replayRate, fetchRate}
)

// company is what goes on beside the producers in a turn.
type company struct {
	name                  string
	local, remote, frozen bool
}

// With the store frozen, the local replays go on, so the only difference is the readers and the uploads that hang.
var companies = []company{
	{name: "local replays", local: true},
	{name: "remote replays", remote: true},
	{name: "frozen store", local: true, remote: true, frozen: true},
}

// reads is a server with the same history twice, on its disk and evicted.
type reads struct {
	*config
	server        *server
	bucket        *bucket
	local, remote []*replay

	waits  map[company][]time.Duration
	loaded map[company]time.Duration
	sent   int // requests
}

func (c *config) compareReads() (err error) {
	r := &reads{
		config: c, server: &server{variant: variant{"the server", true}}, bucket: &bucket{objects: map[string][]byte{}},
		waits: map[company][]time.Duration{}, loaded: map[company]time.Duration{},
	}
	s3 := httptest.NewServer(r.bucket)
	defer s3.Close()
	defer func() { err = errors.Join(err, r.server.close()) }()
	if err := c.start(r.server, &store{url: "s3://" + proc.S3Bucket, env: proc.S3Env(s3.URL)}); err != nil {
		return err
	}
	for _, step := range []func() error{r.fill, r.measureCold, r.measureTurns} {
		if err := step(); err != nil {
			return r.server.failure(err)
		}
	}
	for _, figure := range shownOnce {
		fmt.Fprintf(c.out, "%s: %s\n", figure, list(c.facts[figure]))
	}
	var names []string
	for _, with := range companies {
		names = append(names, with.name)
	}
	fmt.Fprintln(c.out)
	c.print(fmt.Sprint(c.latency, " a request to the store"), names, shownWithReads)
	return nil
}

func (r *reads) fill() error {
	history := newLoad(batchMax, r.rateMB)
	for i := range replays {
		remote, errRemote := r.fillTopic(fmt.Sprint("remote", i), history)
		local, errLocal := r.fillTopic(fmt.Sprint("local", i), history)
		_, err := r.server.ask("PUT", "/broker/topics/"+remote.topic+"/tier", `{"local_bytes":1}`)
		if err = errors.Join(errRemote, errLocal, err); err != nil {
			return err
		}
		r.remote, r.local = append(r.remote, remote), append(r.local, local)
	}
	for _, remote := range r.remote {
		if err := r.server.awaitEviction(remote.topic); err != nil {
			return err
		}
	}
	r.bucket.latency.Store(int64(r.latency))
	_, err := r.server.ask("PUT", tierPath, `{"upload_ms":1000}`) // so that every turn has its uploads
	return errors.Join(err, r.server.awaitRest())
}

func (r *reads) fillTopic(name string, l *load) (*replay, error) {
	p := &replay{addr: r.server.Addr, topic: name}
	_, err := r.server.ask("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":1}`, name))
	for i := 0; float64(i)*l.valueBytes < r.historyMB*1e6 && err == nil; i++ {
		_, err = r.server.ask("POST", "/broker/topics/"+name+"/produce-ndjson", string(l.bodies[i%len(l.bodies)]))
		p.end += uint64(l.batch)
	}
	return p, err
}

// measureCold reads topics of which the server has nothing in its cache.
func (r *reads) measureCold() error {
	ctx := context.Background()
	for i, p := range r.remote[1:] {
		p.next = p.end * uint64(i) / (replays - 1)
		before, began := r.bucket.reads.Load(), time.Now()
		if err := p.page(ctx, firstPage); err != nil {
			return err
		}
		r.facts.Add(pageTime, time.Since(began).Seconds()*1e3)
		if err := r.server.awaitRest(); err != nil { // reading ahead counts too
			return err
		}
		r.facts.Add(pageRequests, float64(r.bucket.reads.Load()-before))
	}
	p, began := r.remote[0], time.Now()
	for p.bytes == 0 || p.next > 0 {
		if err := p.page(ctx, replayPage); err != nil {
			return err
		}
	}
	r.facts.Add(coldReplay, float64(p.bytes)/1e6/time.Since(began).Seconds())
	return nil
}

func (r *reads) measureTurns() error {
	l := newLoad(r.batch, r.rateMB)
	for round := range r.rounds {
		for i := range companies {
			with := companies[(i+round)%len(companies)] // none is always first
			if err := errors.Join(r.turnWith(with, l), r.awaitNormal()); err != nil {
				return fmt.Errorf("%s: %w", with.name, err)
			}
		}
	}
	for with, waits := range r.waits {
		p := result.OfWaits(waits)
		r.facts.Add(fact(rate, with.name), float64(len(waits))*l.valueBytes/1e6/r.loaded[with].Seconds())
		r.facts.Add(fact(p50, with.name), p.P50)
		r.facts.Add(fact(p99, with.name), p.P99)
		r.facts.Add(fact(p999, with.name), p.P999)
	}
	return nil
}

func (r *reads) turnWith(with company, l *load) error {
	var readers []*replay
	if with.local {
		readers = r.local
	}
	if with.remote {
		readers = slices.Concat(readers, r.remote)
	}
	if with.frozen {
		r.bucket.frozen.Lock()
		defer r.bucket.frozen.Unlock()
	}
	ctx, cancel := context.WithCancel(context.Background())
	var beside sync.WaitGroup
	errs := make([]error, len(readers))
	sentBefore, began := r.bucket.sent.Load(), time.Now()
	for i, p := range readers {
		beside.Go(func() { errs[i] = p.run(ctx, r.replayMB, with.frozen && slices.Contains(r.remote, p)) })
	}
	waits, err := l.send(r.server.Addr, r.sent, r.turn)
	took := time.Since(began)
	cancel()
	beside.Wait()
	r.sent += len(waits)
	r.waits[with] = append(r.waits[with], waits...)
	r.loaded[with] += took
	var replayed int64
	for _, p := range readers {
		replayed += p.bytes
	}
	p := result.OfWaits(waits)
	r.facts.Add(fact(turnP50, with.name), p.P50)
	r.facts.Add(fact(turnP99, with.name), p.P99)
	r.facts.Add(fact(replayRate, with.name), float64(replayed)/1e6/took.Seconds())
	r.facts.Add(fact(fetchRate, with.name), float64(r.bucket.sent.Load()-sentBefore)/1e6/took.Seconds())
	return errors.Join(err, errors.Join(errs...))
}

// awaitNormal keeps the uploads that a turn has left, and the recovery from a frozen store, out of the next.
func (r *reads) awaitNormal() (err error) {
	if !testkit.Within(testkit.HangGuard, func() bool {
		var st status
		st, err = r.server.status()
		for _, p := range r.remote {
			if err == nil && st.LagMessages == 0 {
				err = p.page(context.Background(), replayPage)
			}
		}
		return err == nil && st.LagMessages == 0
	}) {
		return errors.Join(errors.New("the uploads or reads do not recover"), err)
	}
	return r.server.awaitRest()
}
