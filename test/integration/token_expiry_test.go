package integration

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ayder "ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// Each part has a client of its own, so each meets the expiry. Nothing but the server's end of its stream makes the
// idle watch ask for another JWT.
func TestTheLibraryOutlastsItsJWT(t *testing.T) {
	t.Parallel()
	issuer, end := jwttest.New(t, "i"), time.Now().Add(time.Hour).Truncate(time.Second)
	rules := "jwt i sub=billing read=orders,write=invoices\njwt i sub=* read+write\n"
	tokens := newTokenFile(t, "dev@read+write+admin\n"+issuer.Line("i", true)+rules)
	s := servertest.Start(t, servertest.Options{Env: tokens.env()})
	root := connectWith(t, s.Addr, "dev")
	for _, topic := range []string{"orders", "invoices", "quiet"} {
		root.expect(201, `POST /broker/topics {"name":"`+topic+`","partitions":1}`)
	}
	s.SetClock(end.Add(-500 * time.Millisecond))

	var withFirstJWT atomic.Int32
	as := func(subject string) *ayder.Client {
		withFirstJWT.Add(1)
		var asked atomic.Int32
		c, err := ayder.New(s.Addr, ayder.Options{TokenFunc: func(context.Context) (string, error) {
			switch asked.Add(1) {
			case 1:
				return issuer.Sign(subject, jwttest.Claims{"exp": end.Unix()}), nil
			case 2:
				withFirstJWT.Add(-1)
			}
			return issuer.Sign(subject, nil), nil
		}})
		testkit.Must(t, err)
		t.Cleanup(c.Close)
		return c
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	check := func(who string, err error) {
		if err != nil && ctx.Err() == nil {
			t.Errorf("%s: %v", who, err)
		}
	}
	each := func(who string, records iter.Seq2[ayder.Record, error], handle func(ayder.Record) error) {
		running.Go(func() {
			for r, err := range records {
				if err == nil {
					err = handle(r)
				}
				check(who, err)
			}
		})
	}
	printTo := func(out *testkit.Output) func(ayder.Record) error {
		return func(r ayder.Record) error {
			_, err := fmt.Fprintln(out, string(r.Value))
			return err
		}
	}

	var invoices, jobs, quiet, changes testkit.Output
	billing := as("billing")
	worker, watcher := as("worker"), as("watcher")
	member := billing.Consume(ctx, ayder.Group{Name: "g", Topics: []string{"orders"}, Session: 5 * time.Minute})
	each("the member", member, func(r ayder.Record) error {
		_, err := billing.Produce(ctx, "invoices", r.Message)
		return err
	})
	each("the reader", as("reader").Read(ctx, "invoices", ayder.Position{}), printTo(&invoices))
	each("the idle reader", as("idle").Read(ctx, "quiet", ayder.Position{}), printTo(&quiet))
	running.Go(func() {
		queue := ayder.Queue{Topic: "orders", Group: "q", Concurrency: 1, Lease: 5 * time.Minute}
		check("the worker", worker.Work(ctx, queue, func(_ context.Context, j ayder.Job) error {
			return printTo(&jobs)(j.Record)
		}))
	})
	running.Go(func() {
		for change, err := range watcher.KV("n").Watch(ctx, "") {
			check("the watch", err)
			fmt.Fprintln(&changes, change.Key)
		}
	})

	var sent strings.Builder
	producer, count := as("shop").NewProducer(ctx, "orders", ayder.ProducerOptions{}), 0
	send := func() {
		count++
		fmt.Fprintln(&sent, count)
		testkit.Must(t, producer.Send(ctx, ayder.Message{Value: fmt.Append(nil, count)}))
	}
	testkit.Eventually(t, "every client has asked for its next JWT", func() bool {
		if strings.Count(invoices.String(), "\n") > count-10 {
			send()
		}
		return t.Failed() || withFirstJWT.Load() == 0
	})
	send()
	testkit.Must(t, producer.Close(ctx))
	root.expect(200, "POST /broker/topics/quiet/produce news")
	root.expect(200, "PUT /kv/n/last v")
	all := sent.String()
	for out, want := range map[*testkit.Output]string{&invoices: all, &jobs: all, &quiet: "news\n"} {
		testkit.Eventually(t, "all has come", func() bool { return t.Failed() || len(out.String()) >= len(want) })
		if out.String() != want {
			t.Errorf("got %q, want %q", out, want)
		}
	}
	testkit.Eventually(t, "the watch goes on", func() bool {
		return t.Failed() || strings.Contains(changes.String(), "last")
	})
	if !strings.Contains(s.Log(), "the JWT has expired") {
		t.Error(s.Log())
	}
}
