//go:build sim

package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"ayder/client"
)

const incrementsPerCounter = 31 // so many digits of base 4 fit in 64 bits

// counter is a key whose nth increment adds 4^n, or subtracts it. So the digits of a value tell how often each was
// counted, and one that is counted twice cannot hide behind one whose outcome is unknown.
type counter struct {
	*site
	key        string
	sign       int64
	increments []*increment
}

// increment is what a program knows of a call. Unless it is acknowledged or refused, it may or may not be counted.
type increment struct {
	receipt
	n       int
	value   int64 // that it has returned
	refusal error
}

// counters has programs increment the same key at once, and go on to the next when its digits are used up.
func counters(w *world) {
	var all []*counter
	current := func() *counter {
		if len(all) == 0 || len(all[len(all)-1].increments) == incrementsPerCounter {
			all = append(all, &counter{site: w.main, key: fmt.Sprint("k", len(all)), sign: pick[int64](1, -1)})
		}
		return all[len(all)-1]
	}
	w.main.runMany("counter", 2, func(c *client.Client) error {
		for w.pause(2 * time.Second) {
			var calls sync.WaitGroup
			for range 1 + rand.N(5) {
				time.Sleep(rand.N(1 + w.writeTime()/3))
				calls.Go(func() { current().add(c.KV("counters")) })
			}
			calls.Wait()
		}
		return nil
	})
	w.atEnd("the counters", func() (err error) {
		for _, c := range all {
			err = errors.Join(err, c.checkNodes())
		}
		return err
	})
}

// add makes the next increment. Some have a deadline, and some an idempotency key, with which they are made again.
func (c *counter) add(kv client.KV) {
	earlier := slices.DeleteFunc(slices.Clone(c.increments), func(i *increment) bool { return i.index == 0 })
	i, sent := &increment{receipt: c.begin(), n: len(c.increments)}, time.Now()
	c.increments = append(c.increments, i)
	var options []client.IncrementOption
	if oneIn(4) && !c.expects(clockFaults...) { // A clock that jumps ahead ends the time for which a key is known.
		options = append(options, client.IdempotencyKey(fmt.Sprint(c.key, "-", i.n)))
	}
	limited, cancel := context.WithTimeout(ctx, pick(time.Hour, time.Hour, between(ms, 5*time.Second)))
	defer cancel()
	by := c.sign << (2 * i.n)
	value, err := kv.Increment(limited, c.key, by, options...)
	if err != nil {
		c.note("increment %d of %s fails: %.300v", i.n, c.key, err)
		if limited.Err() == nil && c.healthySince(sent) {
			c.found("an increment fails without a fault: %v", err)
		}
		if !errors.Is(err, client.ErrUncertain) {
			i.refusal = err
		}
		return
	}
	i.value = value
	c.acknowledge(&i.receipt)
	c.must(fmt.Sprint("increment ", i.n), errors.Join(c.compare(value, append(earlier, i)), c.checkOrder(i)))
	c.did("counters")
	if options != nil {
		c.pause(time.Second)
		if again, err := kv.Increment(ctx, c.key, by, options...); err == nil && again != value && c.keeps(i.receipt) {
			c.found("increment %d of %s has returned %d, and its repeat %d", i.n, c.key, value, again)
		}
	}
}

// compare judges a value that was read after some increments had ended.
func (c *counter) compare(value int64, ended []*increment) error {
	digits := c.sign * value
	if digits>>(2*len(c.increments)) != 0 {
		return fmt.Errorf("%s is %d after only %d increments", c.key, value, len(c.increments))
	}
	for _, i := range c.increments {
		switch times := digits >> (2 * i.n) & 3; {
		case times > 1:
			return fmt.Errorf("%s has counted increment %d %d times", c.key, i.n, times)
		case times == 1 && i.refusal != nil:
			return fmt.Errorf("%s has counted increment %d, which was refused: %w", c.key, i.n, i.refusal)
		case times == 0 && c.keeps(i.receipt) && slices.Contains(ended, i):
			return fmt.Errorf("%s lacks increment %d, which was acknowledged", c.key, i.n)
		}
	}
	return nil
}

// checkOrder demands that of two increments in one history, one has returned all that the other has, and more.
func (c *counter) checkOrder(i *increment) error {
	for _, other := range c.increments {
		a, b := c.sign*i.value, c.sign*other.value
		if other != i && c.keeps(i.receipt) && c.keeps(other.receipt) && (a == b || a&b != min(a, b)) {
			return fmt.Errorf("%s was %d, and %d for increment %d", c.key, i.value, other.value, other.n)
		}
	}
	return nil
}

func (c *counter) checkNodes() error {
	var values []int64
	for _, n := range c.members {
		entry := client.Entry{Value: []byte("0")}
		if err := n.get("/kv/counters/"+c.key, &entry); err != nil && !errors.Is(err, client.ErrUnknownKey) {
			return err
		}
		value, err := strconv.ParseInt(string(entry.Value), 10, 64)
		if err == nil {
			err = c.compare(value, c.increments)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.name, err)
		}
		values = append(values, value)
	}
	if slices.Min(values) != slices.Max(values) {
		return fmt.Errorf("the nodes have %v for %s", values, c.key)
	}
	return nil
}
