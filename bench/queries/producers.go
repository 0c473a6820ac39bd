package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
)

const (
	producerCount = 4 // each has one synced write under way
	producerTurn  = 4 * time.Second
	producedTopic = "live"
)

// load is a server, and what it is asked beside the writes.
type load struct {
	*server
	name  string
	query *request // nil: nothing
}

func (l load) label() string { return l.server.name + ", " + l.name }

func (c *config) producers() error {
	return c.withServers(func(servers []*server) error {
		sh := orders
		if _, err := c.fill(servers, sh); err != nil {
			return err
		}
		grouping := ordersByCountry
		loads := []load{{servers[0], "beside SQL", new(grouping.asSQL(sh.name))}}
		for _, s := range servers {
			if err := s.client.CreateTopic(producedTopic, 1); err != nil {
				return err
			}
			loads = append(loads, load{s, "beside the JSON form", new(grouping.asJSON(sh.name))}, load{s, "alone", nil})
		}
		for range c.rounds {
			for _, l := range loads {
				if err := c.measureLoad(l); err != nil {
					return fmt.Errorf("%s: %w", l.label(), err)
				}
			}
		}
		c.printLoads(loads)
		return nil
	})
}

func (c *config) printLoads(loads []load) {
	c.printHead(fmt.Sprint(producerCount, " producers"), "writes/s", "p50, µs", "p99, µs", "p99 of the rounds")
	for _, l := range loads {
		median := func(figure string) string {
			return fmt.Sprintf("%.0f", result.Median(c.facts[figure+": "+l.label()]))
		}
		p99 := c.facts["p99 µs: "+l.label()]
		c.printRow(l.label(), median("writes/s"), median("p50 µs"), median("p99 µs"),
			fmt.Sprintf("%.0f to %.0f", slices.Min(p99), slices.Max(p99)))
	}
}

// measureLoad is one turn. The last query ends after the producers, so that it does not reach into the next turn.
func (c *config) measureLoad(l load) error {
	turn := producerTurn / time.Duration(c.shrink)
	ctx, cancel := context.WithTimeout(context.Background(), turn)
	defer cancel()
	var clients sync.WaitGroup
	waits, errs := make([][]time.Duration, producerCount), make([]error, producerCount+1)
	for i := range waits {
		clients.Go(func() { waits[i], errs[i] = produce(ctx, l.Addr) })
	}
	for l.query != nil && ctx.Err() == nil && errs[producerCount] == nil {
		_, _, errs[producerCount] = l.ask(*l.query)
	}
	clients.Wait()
	p := result.OfWaits(slices.Concat(waits...))
	c.facts.Add("writes/s: "+l.label(), float64(p.Count)/turn.Seconds())
	c.facts.Add("p50 µs: "+l.label(), p.P50)
	c.facts.Add("p99 µs: "+l.label(), p.P99)
	return errors.Join(errs...)
}

// produce writes one message after the other until ctx ends, and returns how long each took.
func produce(ctx context.Context, addr string) (waits []time.Duration, _ error) {
	client, err := testkit.Dial(addr)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	message := appendReading(nil, 0, rand.New(rand.NewPCG(1, 2)))
	for err == nil && ctx.Err() == nil {
		began := time.Now()
		err = testkit.Succeeded(client.Post("/broker/topics/"+producedTopic+"/produce", message))
		waits = append(waits, time.Since(began))
	}
	return waits, err
}
