package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
	"ayder/test/testkit/linear"
)

// trial is one run from empty directories to the verdict.
func trial(o *options, out io.Writer) (err error) {
	faults := &audit.Faults{}
	c, err := newTestbed(o, faults)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.each(c.kill), faults.Err(), c.logs(o.Dir)) }()
	load := linear.New(linear.Options{
		Name: "hist", Addrs: c.Addrs(), Seed: o.seed, Expiry: true,
		Clients: o.clients, KeyClients: o.kvClients, Writers: writers, Tellers: tellers,
		Pause: time.Duration(o.clients) * time.Second / time.Duration(o.rate), Length: o.duration,
	})
	if err := c.startAll(); err != nil {
		return err
	}
	if err := errors.Join(load.Open(), c.createBallast()); err != nil {
		return err
	}

	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		load.Run(done)
	}()
	err = play(o, c, out)
	close(done)
	<-ended
	if err := errors.Join(err, c.each(c.revive), c.startAll()); err != nil {
		return errors.Join(err, load.Err())
	}
	if err := errors.Join(load.Judge(c.Addrs(), out, o.Dir), c.each(c.stop)); err != nil {
		return err
	}
	return c.each(func(node int) error { return c.nodes[node].Options.CheckData() })
}

// startAll waits until every node is ready. No fault may be made meanwhile.
func (c *testbed) startAll() error {
	if err := c.each(c.start); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryWait)
	defer cancel()
	return c.AwaitReady(ctx, c.Nodes...)
}

func (c *testbed) createBallast() error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryWait)
	defer cancel()
	body := fmt.Appendf(nil, `{"name":%q,"partitions":1,"max_bytes":%d}`, ballast, ballastKept)
	return testkit.Succeeded(c.NewClient(0).Do(ctx, "POST", "/broker/topics", body))
}
