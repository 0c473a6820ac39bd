//go:build sim

package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

var errHandler = errors.New("the handler has failed")

// work is a member's handler. A message counts only once that has finished, so a commit beyond one that has failed, or
// is still running at a kill, leaves a message that the account lacks.
func (a *account) work(group string, records ...client.Record) error {
	a.busy()
	a.pause(5 * time.Millisecond)
	if group == lossyGroup {
		a.dawdle()
	} else if a.writing && oneIn(400) {
		time.Sleep(between(time.Second, 15*time.Second))
	}
	if a.writing && oneIn(a.sized(300)) {
		return errHandler
	}
	for _, r := range records {
		a.handle(r.Topic, r.Position, r.Value)
	}
	return nil
}

// These loops return nil after a break, and are then run again.

func (a *account) inRecords(c *client.Client, g client.Group) error {
	g.CommitEachPage = oneIn(2)
	for r, err := range c.Consume(ctx, g) {
		if err != nil || a.work(g.Name, r) != nil {
			return err
		}
	}
	return nil
}

func (a *account) inBatches(c *client.Client, g client.Group) error {
	for batch, err := range c.Batches(ctx, g, 1+rand.IntN(20), pick(0, 50*ms, time.Second)) {
		if err != nil || a.work(g.Name, batch...) != nil {
			return err
		}
	}
	return nil
}

// inPool has handlers that outlast their hand-over, and their loop.
func (a *account) inPool(c *client.Client, g client.Group) error {
	g.ManualDone = true
	g.MaxUnfinished, g.HandOver = pick(0, 1, 3, 50), pick(0, time.Second)
	consumer := c.NewConsumer(g)
	for r, err := range consumer.Records(ctx) {
		if errors.Is(err, errHandler) && oneIn(2) {
			return nil
		}
		if err != nil || (a.writing && oneIn(a.sized(500))) {
			return err
		}
		go func() {
			if err := a.work(g.Name, r); err != nil {
				consumer.Fail(err)
			} else {
				consumer.Done(r)
			}
		}()
	}
	return nil
}

// A message and its producer's response leave the server together. With a request for each page, most would be later.
func TestAMessageReachesItsReadersWithoutARequest(t *testing.T) {
	w := newWorld(t, setup{nodes: 1, roundTrip: trip})
	w.main.createTopic("t", 1)
	const warmUp, count = 500, 1500
	acked := make([]time.Time, count)
	got := map[string][]time.Time{}
	w.main.run("member", func(c *client.Client) error {
		for _, err := range c.Consume(ctx, client.Group{Name: "g", Topics: []string{"t"}}) {
			testkit.Must(t, err)
			got["member"] = append(got["member"], time.Now())
		}
		return nil
	})
	w.main.run("reader", func(c *client.Client) error {
		for _, err := range c.Read(ctx, "t", client.Position{}) {
			testkit.Must(t, err)
			got["reader"] = append(got["reader"], time.Now())
		}
		return nil
	})
	w.main.run("producer", func(c *client.Client) error {
		for range count {
			time.Sleep(3 * ms)
			go func() {
				at, err := c.Produce(ctx, "t", client.Message{Value: []byte("x")})
				testkit.Must(t, err)
				acked[at.Offset] = time.Now()
			}()
		}
		return nil
	})
	time.Sleep(count*3*ms + time.Second)
	for _, name := range []string{"member", "reader"} {
		if len(got[name]) != count || slices.ContainsFunc(acked, time.Time.IsZero) {
			t.Fatalf("the %s has got %d of %d messages", name, len(got[name]), count)
		}
		late := 0
		for i := warmUp; i < count; i++ {
			if got[name][i].Sub(acked[i]) > ms {
				late++
			}
		}
		if late > (count-warmUp)/20 { // A few meet the end of a response.
			t.Errorf("%d of %d messages have waited for a request of the %s", late, count-warmUp, name)
		}
	}
}
