//go:build sim

package simulation

import (
	"context"
	"math/rand/v2"
	"time"

	"ayder/client"
)

// rebalances are members that keep joining and leaving in good order, as in a rolling deployment. Without a fault,
// their group must get no message twice.
func rebalances(w *world) {
	a := w.main.newAccount("rebalances", w.orders.followed())
	w.main.run("rebalances-producer", w.orders.produceInBackground)
	handledAt := map[*message]time.Time{}
	handle := func(records ...client.Record) {
		time.Sleep(between(ms, 100*ms))
		for _, r := range records {
			m := w.identify(r.Value)
			if at, again := handledAt[m]; again && w.healthySince(at) {
				w.found("a clean rebalance has repeated %v, at %v, after %v", m, r.Position, time.Since(at))
			}
			handledAt[m] = time.Now()
			a.handle(r.Topic, r.Position, r.Value)
		}
	}
	g := client.Group{Name: "rolling", Topics: a.topicNames(), OnReset: a.notice}
	a.newGroup(g.Name)
	w.main.runMany(g.Name, 3, func(c *client.Client) (err error) {
		for ; err == nil; time.Sleep(rand.N(2 * time.Second)) {
			stay, leave := context.WithCancel(ctx)
			if w.writing {
				time.AfterFunc(between(200*ms, 10*time.Second), leave)
			}
			err = pick(consumeRecords, consumeBatches, consumeInPool)(stay, c, g, handle)
			leave()
		}
		return err
	})
}

func consumeRecords(stay context.Context, c *client.Client, g client.Group, handle func(...client.Record)) error {
	for r, err := range c.Consume(stay, g) {
		if err != nil {
			return err
		}
		handle(r)
	}
	return nil
}

func consumeBatches(stay context.Context, c *client.Client, g client.Group, handle func(...client.Record)) error {
	for batch, err := range c.Batches(stay, g, 1+rand.N(20), pick(0, 50*ms, time.Second)) {
		if err != nil {
			return err
		}
		handle(batch...)
	}
	return nil
}

func consumeInPool(stay context.Context, c *client.Client, g client.Group, handle func(...client.Record)) error {
	g.ManualDone = true
	consumer := c.NewConsumer(g)
	for r, err := range consumer.Records(stay) {
		if err != nil {
			return err
		}
		go func() {
			handle(r)
			consumer.Done(r)
		}()
	}
	return nil
}
