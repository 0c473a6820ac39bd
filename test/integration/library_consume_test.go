package integration

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	ayder "ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// consuming is a topic "t" on a server that counts commits like the C program, which must make no difference.
type consuming struct {
	*testing.T
	*ayder.Client
	ctx  context.Context
	addr string
}

func newConsuming(t *testing.T, partitions, each int) consuming {
	t.Parallel()
	c := consuming{T: t, addr: servertest.Start(t, servertest.Options{Args: []string{"--compat=c"}}).Addr}
	c.ctx, c.Client = library(t, nil, c.addr)
	testkit.Must(t, c.CreateTopic(c.ctx, "t", partitions))
	for partition := range partitions {
		_, err := c.ProduceBatch(c.ctx, "t", make([]ayder.Message, each), ayder.ToPartition(partition))
		testkit.Must(t, err)
	}
	return c
}

func untilEnd(group string) ayder.Group {
	return ayder.Group{Name: group, Topics: []string{"t"}, Session: 5 * time.Minute, UntilEnd: true}
}

func (c consuming) mustRead(g ayder.Group, want string) {
	c.Helper()
	got := ""
	for r, err := range c.Consume(c.ctx, g) {
		testkit.Must(c, err)
		got += fmt.Sprint(r.Offset)
	}
	if got != want {
		c.Errorf("group %s has read %q, want %q", g.Name, got, want)
	}
}

func (c consuming) post(path, body string) {
	c.Helper()
	_, err := c.Do(c.ctx, ayder.Request{Method: "POST", Path: path, Body: []byte(body)})
	testkit.Must(c, err)
}

func TestLibraryRepeatsAFailedBatchWhole(t *testing.T) {
	c := newConsuming(t, 1, 0)
	large := ayder.Message{Value: make([]byte, 20<<10)} // so that a batch spans pages
	_, err := c.ProduceBatch(c.ctx, "t", []ayder.Message{large, large, large, large, large, large, large})
	testkit.Must(t, err)
	got := ""
	for _, failAt := range []uint64{3, 99} {
		for batch, err := range c.Batches(c.ctx, untilEnd("g"), 3, time.Hour) {
			testkit.Must(t, err)
			got += fmt.Sprintf("%d+%d ", batch[0].Offset, len(batch))
			if batch[0].Offset == failAt {
				break
			}
		}
	}
	if got != "0+3 3+3 3+3 6+1 " {
		t.Error(got)
	}
	c.mustRead(untilEnd("g"), "")
}

func TestLibraryCommitsWhenItIsTold(t *testing.T) {
	c := newConsuming(t, 1, 4)
	consumer := c.NewConsumer(untilEnd("g"))
	for _, err := range consumer.Records(c.ctx) {
		testkit.Must(t, errors.Join(err, consumer.Commit(c.ctx)))
		break
	}
	manual := untilEnd("g")
	manual.ManualCommit = true
	c.mustRead(manual, "123")
	for r, err := range c.Consume(c.ctx, manual) {
		testkit.Must(t, err)
		_, err = c.Atomic(c.ctx, []ayder.Op{ayder.CommitOp("g", r)})
		testkit.Must(t, err)
		break
	}
	c.mustRead(manual, "23")
	consumer = c.NewConsumer(manual)
	for _, err := range consumer.Records(c.ctx) {
		testkit.Must(t, err)
	}
	testkit.Must(t, consumer.Commit(c.ctx))
	c.mustRead(manual, "")
}

func TestLibraryReportsACommitThatComesTooLate(t *testing.T) {
	c := newConsuming(t, 2, 1)
	g := ayder.Group{Name: "g", Topics: []string{"t"}, Member: "a", Session: 5 * time.Minute, ManualCommit: true}
	consumer := c.NewConsumer(g)
	next, _ := pulling(t, consumer.Records(c.ctx))
	next()
	next()
	c.post("/broker/groups/g/join", `{"member":"b","topics":["t"],"session_ms":300000}`)
	c.post("/broker/topics/t/produce?partition=0", "")
	if r := next(); r.Position != (ayder.Position{Offset: 1}) {
		t.Fatal(r)
	}
	if err := consumer.Commit(c.ctx); !errors.Is(err, ayder.ErrFenced) {
		t.Error("after a partition has moved:", err)
	}
	testkit.Must(t, consumer.Commit(c.ctx))
	c.post("/broker/groups/g/leave", `{"member":"b"}`)
	if r := next(); r.Position != (ayder.Position{Partition: 1}) {
		t.Fatal(r)
	}
	c.post("/broker/groups/g/leave", `{"member":"a"}`)
	if err := consumer.Commit(c.ctx); !errors.Is(err, ayder.ErrFenced) {
		t.Error("after its removal:", err)
	}
	if r := next(); r.Position != (ayder.Position{Partition: 1}) {
		t.Fatal(r)
	}
	testkit.Must(t, consumer.Commit(c.ctx))
}

func TestLibraryHandsOverOnlyAfterItsOpenBatch(t *testing.T) {
	c := newConsuming(t, 2, 2)
	g := ayder.Group{Name: "g", Topics: []string{"t"}, Member: "a", Session: 5 * time.Minute}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	got := ""
	for batch, err := range c.Batches(ctx, g, 3, time.Hour) {
		testkit.Must(t, err)
		got += fmt.Sprint(len(batch))
		if len(batch) == 3 {
			c.post("/broker/groups/g/join", `{"member":"b","topics":["t"],"session_ms":300000}`)
		} else {
			cancel()
		}
	}
	if got != "31" {
		t.Error(got)
	}
	c.post("/broker/groups/g/leave", `{"member":"b"}`)
	c.mustRead(untilEnd("g"), "")
}

func TestLibraryReadsToTheEndAfterACrashedRun(t *testing.T) {
	c := newConsuming(t, 1, 3)
	c.post("/broker/groups/g/join", `{"member":"crashed","topics":["t"],"session_ms":300000}`)
	looks := 0
	_, c.Client = library(t, roundTrip(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/broker/groups/g" {
			looks++
			if looks == 2 { // It has no partition, and asks how far the others are.
				c.post("/broker/groups/g/leave", `{"member":"crashed"}`)
			}
		}
		return http.DefaultTransport.RoundTrip(r)
	}), c.addr)
	c.mustRead(untilEnd("g"), "012")
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestLibraryStartsANewGroupWhereItIsTold(t *testing.T) {
	c := newConsuming(t, 1, 2)
	late := untilEnd("late")
	timed := untilEnd("timed")
	missing := untilEnd("missing")
	tomorrow := time.Now().Add(24 * time.Hour)
	late.Start = ayder.AtEnd()
	timed.Start = ayder.AtTime(tomorrow)
	missing.Topics = []string{"none"}
	c.mustRead(late, "")
	_, err := c.ProduceBatch(c.ctx, "t", []ayder.Message{{}, {Time: tomorrow}})
	testkit.Must(t, err)
	c.mustRead(late, "23")
	c.mustRead(timed, "3")
	c.mustRead(missing, "")
}

func TestLibraryAndClientKeepThePathOfAURL(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	front := httptest.NewServer(http.StripPrefix("/my logs", reverseproxy.New(s.Addr)))
	defer front.Close()
	ctx, c := library(t, nil, front.URL+"/my%20logs/")
	settings := ayder.TopicOptions{Partitions: 2, TTL: time.Hour, MaxBytes: 1 << 30, Compact: true, Mode: "sealed"}
	testkit.Must(t, c.CreateTopicWith(ctx, "t", settings))
	for range 2 { // The second finds a connection open, and takes another way.
		_, err := c.Produce(ctx, "t", ayder.Message{Key: []byte("k")}, ayder.ToPartition(1))
		testkit.Must(t, err)
	}
	if got, err := c.DescribeTopic(ctx, "t"); err != nil || got.TopicOptions != settings || got.Ranges[1].Next != 2 {
		t.Errorf("%+v: %v", got, err)
	}
	u := typist{t, strings.TrimPrefix(front.URL, "http://") + "/my%20logs"}
	if out := u.pipe("", "consume t --format %k"); out != "kk" {
		t.Errorf("%q", out)
	}
}
