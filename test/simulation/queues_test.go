//go:build sim

package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"ayder/client"
)

// workers are the guide's "Each job exactly once": a job's acknowledgement and its result are one atomic write.
func workers(w *world) {
	s := w.main
	s.createTopic("invoices", 2)
	s.do("PUT", "/broker/queues/orders/billing",
		fmt.Sprintf(`{"max_attempts":0,"backoff_max_ms":5000,"ordered":%v}`, oneIn(2)))
	s.runMany("worker", 2, func(c *client.Client) error {
		q := client.Queue{Topic: "orders", Group: "billing", Concurrency: 3, Lease: 5 * time.Second}
		return c.Work(ctx, q, func(ctx context.Context, j client.Job) error {
			w.pause(pick(10*time.Millisecond, 100*time.Millisecond))
			if oneIn(30) {
				return errors.New("the job has failed")
			}
			invoice := client.ProduceOp("invoices", client.Message{Value: j.Value})
			_, err := c.Atomic(ctx, []client.Op{client.AckOp(j), invoice})
			if err == nil {
				w.did("workers")
			}
			return err
		})
	})
	w.atEnd("the invoices", w.orders.copiedOnce("invoices"))
}

// copiedOnce checks a topic of the same site, which a fork takes back together with the ledger's.
func (l *ledger) copiedOnce(topic string) func() error {
	return func() error {
		counts, err := l.view().count(topic)
		if err != nil {
			return err
		}
		return l.deliveredOnce(counts)
	}
}

func (l *ledger) deliveredOnce(counts map[*message]int) error {
	if err := l.delivered(counts, always); err != nil || len(counts) == l.length() {
		return err
	}
	return fmt.Errorf("it has %d messages, and %s has %d", len(counts), l.topic, l.length())
}

func (l *ledger) length() (n int) {
	for _, p := range l.stored {
		n += len(p.messages)
	}
	return n
}

const (
	strictQueue = "/broker/queues/orders/strict"
	leaseMs     = 1500
	leaseSlack  = 2 // milliseconds: two clocks are read for a lease, and each is rounded
)

// delivery is a job in the hands of a worker.
type delivery struct {
	attempt   int
	untilMs   int64
	confirmed bool // the server has accepted its ack or reject
}

func poisoned(m *message) bool { return m.id%17 == 0 }

// leases are workers without the library, which record each delivery. No two may hold a job at once, a finished job
// must not come again, each rejected one has one dead letter, and an ordered group keeps the order of each key.
func leases(w *world) {
	s, ordered := w.main, oneIn(2)
	s.do("PUT", strictQueue, fmt.Sprintf(
		`{"lease_ms":%d,"max_attempts":0,"backoff_ms":10,"backoff_max_ms":2000,"ordered":%v}`, leaseMs, ordered))
	deliveries := map[*message][]*delivery{} // since the last fork
	s.onFork = append(s.onFork, func() { clear(deliveries) })
	for _, p := range s.runMany("lessee", 3, func(c *client.Client) error { return takeJobs(w, c, deliveries) }) {
		s.restartAtFork(p)
	}
	w.atEnd("the leases", func() error {
		for m, all := range byID(deliveries) {
			if err := checkDeliveries(all, !w.had(clockFaults...)); err != nil {
				return fmt.Errorf("%v: %w", m, err)
			}
		}
		if err := checkFinished(w.orders); err != nil || !ordered || w.had(clockFaults...) {
			return err
		}
		return w.orders.inOrder(func(earlier, later *message) bool {
			a, b := deliveries[earlier], deliveries[later]
			return len(a) == 0 || len(b) == 0 || a[len(a)-1].untilMs <= b[0].untilMs+leaseSlack
		})
	})
}

func takeJobs(w *world, c *client.Client, deliveries map[*message][]*delivery) error {
	for last, ack := new(delivery), ""; ; { // the next take may acknowledge the last job
		var taken struct {
			Messages []struct {
				Value, Receipt string
				Attempt        int
			}
			UntilMs int64 `json:"lease_until_ms"`
		}
		err := call(c, "POST", strictQueue+"/take?wait_ms=5000&limit="+pick("1", "4")+ack, "", &taken)
		if err != nil && !errors.Is(err, client.ErrStaleReceipt) {
			return err
		}
		last.confirmed, ack = last.confirmed || (ack != "" && err == nil), ""
		for _, job := range taken.Messages {
			m, d := w.identify([]byte(job.Value)), &delivery{attempt: job.Attempt, untilMs: taken.UntilMs}
			deliveries[m] = append(deliveries[m], d)
			w.did("leases")
			switch {
			case oneIn(10): // it is abandoned
			case poisoned(m):
				d.confirmed = call(c, "POST", strictQueue+"/reject?receipt="+job.Receipt, "", nil) == nil
			case ack == "":
				last, ack = d, "&ack="+job.Receipt
			default:
				d.confirmed = call(c, "POST", strictQueue+"/ack?receipt="+job.Receipt, "", nil) == nil
			}
		}
	}
}

// checkDeliveries sorts those of one job.
func checkDeliveries(all []*delivery, clocksAreRight bool) error {
	slices.SortFunc(all, func(a, b *delivery) int { return cmp.Compare(a.attempt, b.attempt) })
	for i, d := range all[1:] {
		switch before := all[i]; {
		case d.attempt == before.attempt || (clocksAreRight && d.untilMs-leaseMs+leaseSlack < before.untilMs):
			return fmt.Errorf("two workers had it within one lease: %+v and %+v", *before, *d)
		case before.confirmed:
			return fmt.Errorf("it came again after it was acknowledged or rejected: %+v and %+v", *before, *d)
		}
	}
	return nil
}

func checkFinished(orders *ledger) error {
	var queue struct{ Totals struct{ Acked, Dead int } }
	if err := orders.view().get(strictQueue, "", &queue); err != nil {
		return err
	}
	letters, err := orders.view().count("orders.strict.dead")
	if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}
	for _, p := range orders.stored {
		for _, m := range p.messages {
			if letters[m] > 1 || (letters[m] == 1) != poisoned(m) {
				return fmt.Errorf("%v has %d dead letters", m, letters[m])
			}
		}
	}
	if queue.Totals.Dead != len(letters) || queue.Totals.Acked != orders.length()-len(letters) {
		return fmt.Errorf("the group has %+v, of %d jobs with %d dead letters",
			queue.Totals, orders.length(), len(letters))
	}
	return nil
}

// errands are queues without a backlog. Each has a worker that gives itself one job at a time, holds it for a while,
// and acknowledges it with the next take. So faults meet jobs that are held, and takes that find nothing.
func errands(w *world) {
	s := w.main
	for i := range 4 {
		topic := fmt.Sprint("errands", i)
		s.createTopic(topic, 1)
		s.do("PUT", "/broker/queues/"+topic+"/q", `{"lease_ms":5000,"max_attempts":0,"backoff_ms":1}`)
		s.restartAtFork(s.run(topic, func(c *client.Client) error { return runErrands(w, c, topic) }))
	}
}

func runErrands(w *world, c *client.Client, topic string) error {
	finished := map[int]bool{} // by offset
	for held, ack := 0, ""; w.writing; {
		var taken struct {
			Messages []struct {
				Offset  int
				Receipt string
			}
		}
		err := call(c, "POST", "/broker/queues/"+topic+"/q/take"+ack, "", &taken)
		if ack != "" && err == nil {
			finished[held] = true
			w.did("errands")
		}
		ack = ""
		if len(taken.Messages) > 0 {
			held, ack = taken.Messages[0].Offset, "?ack="+taken.Messages[0].Receipt
			if finished[held] {
				w.found("job %d of %s has come again after it was acknowledged", held, topic)
			}
			w.pause(time.Second)
		} else if err == nil {
			_, err = c.Produce(ctx, topic, client.Message{Value: []byte("x")})
		}
		if err != nil && !errors.Is(err, client.ErrStaleReceipt) {
			return err
		}
	}
	return nil
}

// push has a receiver that sometimes fails, hangs, redirects or answers without end. It must accept each job, and get
// none before it has accepted the last of the same key.
func push(w *world) {
	accepted := map[*message]int{}
	firstAsked, firstAccepted := map[*message]int{}, map[*message]int{} // by the requests' numbers
	requests := 0
	w.main.run("receiver", func(*client.Client) error {
		addr := fmt.Sprint(":", hooksPort)
		return http.ListenAndServe(addr, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return // the sender has given up
			}
			requests++
			m, rude := w.identify(body), w.writing && oneIn(30)
			firstAsked[m] = cmp.Or(firstAsked[m], requests)
			if rude {
				answerRudely(out, r)
				return
			}
			accepted[m]++
			firstAccepted[m] = cmp.Or(firstAccepted[m], requests)
			w.did("push")
		}))
	})
	w.main.do("PUT", "/broker/queues/orders/hooks",
		`{"ordered":true,"max_attempts":0,"backoff_ms":50,"backoff_max_ms":2000}`)
	w.main.do("PUT", "/broker/queues/orders/hooks/push", `{"remote":"hooks","timeout_ms":3000}`)
	w.atEnd("the pushes", func() error {
		return cmp.Or(w.orders.delivered(accepted, never), w.orders.inOrder(func(earlier, later *message) bool {
			return firstAccepted[earlier] < firstAsked[later] || w.main.forkedSince(later.sent)
		}))
	})
}

func answerRudely(out http.ResponseWriter, r *http.Request) {
	switch rand.N(5) {
	case 0:
		out.WriteHeader(http.StatusInternalServerError)
	case 1:
		panic(http.ErrAbortHandler)
	case 2:
		<-r.Context().Done()
	case 3:
		http.Redirect(out, r, "/elsewhere", http.StatusTemporaryRedirect)
	default:
		out.WriteHeader(http.StatusServiceUnavailable)
		for err := error(nil); err == nil; time.Sleep(100 * time.Millisecond) {
			if _, err = out.Write(filler()[:1000]); err == nil {
				err = http.NewResponseController(out).Flush()
			}
		}
	}
}
