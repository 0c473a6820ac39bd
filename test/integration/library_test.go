package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ayder "ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Package client against real servers.

func library(t *testing.T, transport http.RoundTripper, addrs ...string) (context.Context, *ayder.Client) {
	o := ayder.Options{Token: "dev", Transport: transport, RetryFor: testkit.HangGuard}
	c, err := ayder.New(strings.Join(addrs, ","), o)
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.HangGuard)
	t.Cleanup(cancel)
	return ctx, c
}

// pulling returns the values of an iterator one by one, and fails the test at an error or the end.
func pulling[T any](t *testing.T, all iter.Seq2[T, error]) (next func() T, stop func()) {
	pull, stop := iter.Pull2(all)
	t.Cleanup(stop)
	return func() T {
		t.Helper()
		v, err, ok := pull()
		if !ok || err != nil {
			t.Fatalf("the iterator has ended: %v", err)
		}
		return v
	}, stop
}

// losingProduces is a transport that calls itself after each stored produce, and loses the response if told so.
type losingProduces func() bool

func (lose losingProduces) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Close = true
	resp, err := http.DefaultTransport.RoundTrip(r)
	produces := strings.Contains(r.URL.Path, "/produce") || r.URL.Path == "/broker/atomic"
	if err == nil && resp.StatusCode == 200 && produces && lose() {
		resp.Body.Close()
		return nil, io.EOF
	}
	return resp, err
}

func TestLibraryKeepsEveryPartOfAMessage(t *testing.T) {
	t.Parallel()
	ctx, c := library(t, nil, servertest.Start(t, servertest.Options{}).Addr)
	messages := []ayder.Message{
		{Value: []byte{}},
		{Key: []byte{}, Value: []byte("\xff\n\x00")},
		{Key: []byte("a+b &\xff"), Value: make([]byte, 100_000)},
		{Key: make([]byte, 2000), Value: []byte(`"text"`)},
		{Key: []byte("gone"), Null: true},
		{Value: []byte("v"), Time: time.UnixMilli(1700000000000)},
		{Value: []byte("v"), Headers: map[string]string{"Aa": "é\n", "raw": "\xff", "x_b64": "YQ==", "none": ""}},
	}
	for i, m := range messages {
		at, err := c.Produce(ctx, "t", m, ayder.ToPartition(3))
		if err != nil || at != (ayder.Position{Partition: 3, Offset: uint64(i)}) {
			t.Fatal(i, at, err)
		}
	}
	_, err := c.ProduceBatch(ctx, "t", messages, ayder.ToPartition(3))
	testkit.Must(t, err)
	var ops []ayder.Op
	for _, m := range messages {
		ops = append(ops, ayder.ProduceOp("t", m, ayder.ToPartition(3)))
	}
	_, err = c.Atomic(ctx, ops)
	testkit.Must(t, err)
	p := c.NewProducer(ctx, "t", ayder.ProducerOptions{Partition: new(3)})
	for _, m := range messages {
		testkit.Must(t, p.Send(ctx, m))
	}
	testkit.Must(t, p.Close(ctx))
	next, _ := pulling(t, c.Read(ctx, "t", ayder.Position{Partition: 3}))
	for i, want := range slices.Repeat(messages, 4) {
		got := next().Message
		if want.Time.IsZero() {
			got.Time = time.Time{}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("message %d: %.300s", i, fmt.Sprintf("%#v", got))
		}
	}
	positions, err := c.ProduceBatch(ctx, "routed", messages)
	testkit.Must(t, err)
	for i, at := range positions {
		if next, _ := pulling(t, c.Read(ctx, "routed", at)); string(next().Value) != string(messages[i].Value) {
			t.Errorf("message %d is not at %v", i, at)
		}
	}
}

func TestLibraryProducesAfterARestartAndNamesRefusals(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--body-bytes", "64KiB"}})
	ctx, c := library(t, nil, s.Addr)
	for i := range uint64(2) {
		if at, err := c.Produce(ctx, "t", ayder.Message{}, ayder.ToPartition(0)); err != nil || at.Offset != i {
			t.Fatal(at, err)
		}
		testkit.Must(t, s.PowerCut())
		s.Start()
	}
	_, err := c.Produce(ctx, "a b\r\n", ayder.Message{})
	if !errors.Is(err, ayder.Code("bad_topic")) || errors.Is(err, ayder.ErrUncertain) {
		t.Error(err)
	}
	_, err = c.Produce(ctx, "t", ayder.Message{Value: make([]byte, 1<<20)})
	if e, ok := errors.AsType[*ayder.Error](err); !ok || e.Status != 413 {
		t.Error(err)
	}
}

func TestLibraryDoesNotRepeatAWriteToARocketTopic(t *testing.T) {
	t.Parallel()
	s, stored := servertest.Start(t, servertest.Options{}), 0
	s.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"r","mode":"rocket"}`)
	ctx, c := library(t, losingProduces(func() bool { stored++; return stored == 2 }), s.Addr)
	for _, want := range []error{nil, ayder.ErrUncertain} {
		if _, err := c.Produce(ctx, "r", ayder.Message{}); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
}

// Responses are lost, the topic grows before each retry, and the leader is cut off and loses power.
func TestLibraryProducerStoresOnceAndInOrder(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const (
		keys       = 50
		count      = 9000
		partitions = 8
	)
	g := startThree(t, servertest.Options{})
	ctx, admin := library(t, nil, g.Addrs()...)
	testkit.Must(t, admin.CreateTopic(ctx, "t", 1))
	var stored atomic.Int32
	_, c := library(t, losingProduces(func() bool {
		n := stored.Add(1)
		if n%5 == 0 && n/5 < partitions { // This fails if a later one has overtaken it.
			body := fmt.Appendf(nil, `{"partitions":%d}`, n/5+1)
			q := ayder.Request{Method: "POST", Path: "/broker/topics/t/partitions", Body: body, Idempotent: true}
			_, _ = admin.Do(ctx, q)
		}
		return n%5 == 0
	}), g.Addrs()...)
	p := c.NewProducer(ctx, "t", ayder.ProducerOptions{InFlight: 4, BatchBytes: 4000})
	for i := range count {
		testkit.Must(t, p.Send(ctx, ayder.Message{Key: fmt.Append(nil, i%keys), Value: fmt.Append(nil, i)}))
		switch i {
		case count / 9:
			g.Isolate(g.Leader())
		case count / 2:
			g.Heal()
			g.powerCut(g.Leader())
		}
	}
	testkit.Must(t, p.Flush(ctx))
	seen := map[int]bool{}
	for partition := range partitions {
		_, err := admin.Produce(ctx, "t", ayder.Message{}, ayder.ToPartition(partition)) // marks the end
		testkit.Must(t, err)
		next, _ := pulling(t, admin.Read(ctx, "t", ayder.Position{Partition: partition}))
		var last [keys]int
		for r := next(); r.Key != nil; r = next() {
			i, _ := strconv.Atoi(string(r.Value))
			if seen[i] || i < last[i%keys] {
				t.Fatalf("message %d at %v: seen %v, after %d", i, r.Position, seen[i], last[i%keys])
			}
			seen[i], last[i%keys] = true, i
		}
	}
	if len(seen) != count {
		t.Errorf("%d of %d messages", len(seen), count)
	}
}

func TestLibraryCommitsOnlyWhatWasHandled(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	ctx, c := library(t, nil, s.Addr)
	_, err := c.ProduceBatch(ctx, "t", make([]ayder.Message, 4))
	testkit.Must(t, err)
	group, got := ayder.Group{Name: "g", Topics: []string{"t"}, Member: "m", Session: time.Minute}, ""
	consume := func(ctx context.Context, then func(), before, after int) {
		next, stop := pulling(t, c.Consume(ctx, group))
		for i := range before + after {
			got += fmt.Sprint(next().Offset)
			if i == before-1 {
				then()
			}
		}
		stop()
		got += " "
	}
	consume(ctx, func() {}, 2, 0)
	brief, cancel := context.WithCancel(ctx)
	defer cancel()
	for r, err := range c.Consume(brief, group) {
		testkit.Must(t, err)
		got += fmt.Sprint(r.Offset, " ")
		cancel()
	}
	group.CommitEachPage = true // so that nothing is committed by chance before the expulsion
	consume(ctx, func() { s.Connect(t).MustDo(t, "POST", "/broker/groups/g/leave", `{"member":"m"}`) }, 2, 1)
	if got != "01 1 232 " {
		t.Errorf("after a break, a cancel and an expulsion: %q", got)
	}
}

func TestLibrarySettlesJobs(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	ctx, c := library(t, nil, s.Addr)
	produce := func(value string) {
		_, err := c.Produce(ctx, "jobs", ayder.Message{Value: []byte(value)}, ayder.ToPartition(0))
		testkit.Must(t, err)
	}
	// work runs one job, and stops the worker before the verdict.
	work := func(lease time.Duration, run func(context.Context) error) (job string) {
		ctx, stop := context.WithCancel(ctx)
		queue := ayder.Queue{Topic: "jobs", Group: "g", Lease: lease}
		testkit.Must(t, c.Work(ctx, queue, func(ctx context.Context, j ayder.Job) error {
			job += fmt.Sprint(string(j.Value), j.Attempt)
			if job == "flaky1" {
				return errors.New(strings.Repeat("é\xff", 5000))
			}
			defer stop()
			return run(ctx)
		}))
		stop()
		return job + " "
	}
	ending := func(err error) string { return work(time.Hour, func(context.Context) error { return err }) }
	produce("flaky")
	s.Connect(t).MustDo(t, "PUT", "/broker/queues/jobs/g", `{"backoff_ms":1}`)
	got := ending(nil)
	produce("bad")
	got += ending(context.Canceled) + ending(fmt.Errorf("no user: %w", ayder.ErrReject))
	produce("purged")
	got += work(300*time.Millisecond, func(job context.Context) error {
		_, err := c.Do(ctx, ayder.Request{Method: "POST", Path: "/broker/queues/jobs/g/cancel", Body: []byte(
			`{"partition":0,"offset":2}`)})
		if err == nil {
			<-job.Done()
		}
		if !errors.Is(context.Cause(job), ayder.ErrStaleReceipt) {
			t.Error(err, context.Cause(job))
		}
		return nil
	})
	dead, _ := pulling(t, c.Consume(ctx, ayder.Group{Name: "me", Topics: []string{"jobs.g.dead"}}))
	got += dead().Headers["ayder-dead-reason"]
	if !strings.HasPrefix(got, "flaky1flaky2 bad1 bad1 purged1 rejected: no user") {
		t.Error(got)
	}
}

func TestLibraryUpdatesAndWatchesKeys(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := startThree(t, keepingTheLeader)
	follower := g.Follower()
	ctx, c := library(t, nil, follower.Addr())
	const key = "a/../ \xff/meta"
	kv := c.KV("n")
	var writers sync.WaitGroup
	for range 5 {
		writers.Go(func() {
			if err := kv.Update(ctx, key, func(v []byte) ([]byte, error) { return append(v, 'x'), nil }); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if _, err := kv.Put(ctx, key, nil, ayder.IfCAS(0)); !errors.Is(err, ayder.ErrCASMismatch) {
		t.Error(err)
	}
	next, _ := pulling(t, kv.Watch(ctx, "a"))
	want := func(changes ...string) {
		t.Helper()
		for _, want := range changes {
			if c := next(); string(c.Kind)+c.Key+string(c.Value) != want {
				t.Fatalf("%+v, want %q", c, want)
			}
		}
	}
	want("reset", "put"+key+"xxxxx", "synced")
	testkit.Must(t, kv.Delete(ctx, key))
	g.powerCut(follower)
	g.MustDo("PUT", "/kv/n/b", "hidden")
	g.MustDo("PUT", "/kv/n/a", "1")
	g.Start(follower)
	want("delete"+key, "puta1")
	if _, err := kv.Get(ctx, key); !errors.Is(err, ayder.ErrUnknownKey) {
		t.Error(err)
	}
}

func TestLibraryFinishesAJobAtomically(t *testing.T) {
	t.Parallel()
	var lose atomic.Bool
	addr := servertest.Start(t, threeShards).Addr
	ctx, c := library(t, losingProduces(func() bool { return lose.Swap(false) }), addr)
	m := ayder.Message{Value: []byte{0xff}, Headers: map[string]string{"h": "1"}}
	first, err := c.Atomic(ctx, []ayder.Op{
		ayder.ProduceOp("jobs", m, ayder.ToPartition(2)),
		ayder.PutOp("a", "\xff", nil, ayder.IfCAS(0), ayder.TTL(time.Hour)), ayder.CheckOp("b", "k", 0),
	})
	want := []ayder.Result{{Position: ayder.Position{Partition: 2}}, {CAS: 1}, {}}
	if !slices.Equal(first.Results, want) {
		t.Fatal(first, err)
	}
	working, stop := context.WithCancel(ctx)
	q := ayder.Queue{Topic: "jobs", Group: "g"}
	testkit.Must(t, c.Work(working, q, func(ctx context.Context, j ayder.Job) error {
		defer stop()
		ops := []ayder.Op{ayder.CommitOp("c", j.Record), ayder.AckOp(j), ayder.DeleteOp("a", "\xff", ayder.IfCAS(1))}
		lose.Store(true)
		if o, err := c.Atomic(ctx, ops); !o.Duplicate || o.BatchID <= first.BatchID || j.Headers["h"] != "1" {
			t.Error(o, err, j)
		}
		_, err := c.Atomic(ctx, ops)
		if e, ok := errors.AsType[*ayder.Error](err); !ok || !errors.Is(err, ayder.ErrStaleReceipt) || *e.Index != 1 {
			t.Error(err)
		}
		return nil
	}))
	if _, err := c.KV("a").Get(ctx, "\xff"); !errors.Is(err, ayder.ErrUnknownKey) {
		t.Error(err)
	}
}
