package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

// goStep is a step's program in Go. It runs in the test's process.
type goStep struct {
	*program
	*client.Client
	ctx   context.Context
	group client.Group
}

func startGoStep(t *testing.T, name, server, topic, token string) *program {
	commands, input := io.Pipe()
	g := &goStep{program: &program{t: t, name: "go", input: input}, ctx: t.Context()}
	g.group = client.Group{Name: "of-" + topic, Topics: []string{topic}, UntilEnd: true}
	o := client.Options{Token: token, OnWarning: func(err error) { fmt.Fprintln(&g.log, err) }}
	switch name {
	case "limited":
		o.RetryFor = 500 * time.Millisecond
	case "compute", "slow":
		g.group.Session = time.Second
	}
	var err error
	g.Client, err = client.New(server, o)
	testkit.Must(t, err)
	t.Cleanup(g.Close)
	g.run(map[string]func() error{
		"sink":    func() error { return errors.Join(g.sink(2), g.sink(0)) },
		"compute": func() error { return g.handle(g.group, 250*time.Millisecond) },
		"slow":    func() error { return g.handle(g.group, 0) },
		"limited": func() error { return g.work(commands) },
		"atomic":  g.book,
		"latest":  g.latest,
		"pattern": func() error { return g.pattern(topic) },
	}[name])
	return g.program
}

func (g *goStep) print(word string, records ...client.Record) {
	for _, r := range records {
		word += " " + strings.Fields(string(r.Value))[0]
	}
	fmt.Fprintln(g.program, word)
}

func (g *goStep) sink(failing int) error {
	n := 0
	for batch, err := range g.Batches(g.ctx, g.group, 5, time.Minute) {
		if err != nil {
			return err
		}
		n++
		if n == failing {
			g.print("failed", batch...)
			break
		}
		g.print("stored", batch...)
	}
	return nil
}

func (g *goStep) handle(group client.Group, compute time.Duration) error {
	for r, err := range g.Consume(g.ctx, group) {
		if err != nil {
			return err
		}
		for start := time.Now(); time.Since(start) < compute; {
		}
		g.print("handled", r)
	}
	return nil
}

func (g *goStep) work(commands io.Reader) error {
	ctx, stop := context.WithCancel(g.ctx)
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, commands)
	}()
	queue := client.Queue{Topic: g.group.Topics[0], Group: "workers", Concurrency: 16}
	return g.Work(ctx, queue, func(_ context.Context, job client.Job) error {
		g.print("worked", job.Record)
		return nil
	})
}

func (g *goStep) book() error {
	for more := true; more; {
		more = false
		for r, err := range g.Consume(g.ctx, g.group) {
			if err == nil {
				_, err = g.Atomic(g.ctx, []client.Op{client.CommitOp(g.group.Name, r)})
			}
			if err != nil {
				return err
			}
			g.print("booked", r)
			more = true
			break
		}
	}
	return nil
}

func (g *goStep) latest() error {
	late := g.group
	late.Start = client.AtEnd()
	if err := g.handle(late, 0); err != nil {
		return err
	}
	news := []client.Message{{Value: []byte("3")}, {Value: []byte("4")}}
	if _, err := g.ProduceBatch(g.ctx, late.Topics[0], news); err != nil {
		return err
	}
	late.UntilEnd = false
	late.ManualCommit = true
	late.Member = "named"
	consumer := g.NewConsumer(late)
	for r, err := range consumer.Records(g.ctx) {
		if err == nil {
			g.print("handled", r)
			err = consumer.Commit(g.ctx)
		}
		if err != nil {
			return err
		}
		break
	}
	return g.handle(g.group, 0)
}

func (g *goStep) pattern(topic string) error {
	added := topic + ".new"
	fill := func(values ...string) {
		testkit.Must(g.t, g.CreateTopic(g.ctx, added, 1))
		for _, value := range values {
			_, err := g.Produce(g.ctx, added, client.Message{Value: []byte(value)})
			testkit.Must(g.t, err)
		}
	}
	member := g.NewConsumer(client.Group{Name: g.group.Name, Pattern: topic + "*", ManualCommit: true})
	for r, err := range member.Records(g.ctx) {
		testkit.Must(g.t, err)
		g.print("handled", r)
		if n := string(r.Value); n == "1" {
			fill("2", "3")
		} else if n == "3" {
			testkit.Must(g.t, g.DoJSON(g.ctx, client.Request{Method: "DELETE", Path: "/broker/topics/" + added}, nil))
			fill("4")
		} else if n == "4" {
			testkit.Must(g.t, member.Commit(g.ctx))
			break
		}
	}
	fill("5")
	return g.handle(client.Group{Name: g.group.Name, Pattern: topic + "*", UntilEnd: true}, 0)
}
