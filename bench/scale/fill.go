package main

import (
	"cmp"
	"fmt"
	"sync"

	"ayder/test/testkit"
)

const (
	keysPerTopic = 10
	fillers      = 64 // connections
	fillDepth    = 32 // requests that each sends at once
)

// request is the i-th of a series.
type request func(i int) (target, body string)

// name scatters the numbers, because names that are created in order would be too easy to sort.
func name(i int) string { return fmt.Sprintf("n%08x", uint32(i)*2654435761) }

func createTopic(i int) (target, body string) {
	if i == 0 {
		return "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":1,"mode":"rocket"}`, name(i))
	}
	return "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":8,"ttl_ms":86400000}`, name(i))
}

func produce(i int) (target, body string) {
	return "/broker/topics/" + name(i) + "/produce?partition=0", "x"
}

func produceWithKey(i int) (target, body string) {
	return "/broker/topics/keys/produce?partition=0&idempotency_key=" + name(i), "x"
}

// commit commits in each topic for a group, or for one named after the topic.
func commit(group string) request {
	return func(i int) (target, body string) {
		const format = `{"topic":%q,"group":%q,"partition":0,"offset":0}`
		return "/broker/commit", fmt.Sprintf(format, name(i), cmp.Or(group, name(i)))
	}
}

// fill posts the first n requests of a series.
func (t *trial) fill(n int, r request) error { return t.fillWith("POST", n, r) }

func (t *trial) fillWith(method string, n int, r request) error {
	var wg sync.WaitGroup
	errs := make([]error, fillers)
	for i := range fillers {
		wg.Go(func() { errs[i] = t.send(method, n*i/fillers, n*(i+1)/fillers, r) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func (t *trial) send(method string, from, to int, r request) error {
	c, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	for ; from < to; from += fillDepth {
		var raw []byte
		n := min(fillDepth, to-from)
		for i := range n {
			target, body := r(from + i)
			raw = c.AppendRequest(raw, method, target, []byte(body))
		}
		if err := c.Send(raw); err != nil {
			return err
		}
		for range n {
			if err := testkit.Succeeded(c.Receive(method)); err != nil {
				return err
			}
		}
	}
	return nil
}
