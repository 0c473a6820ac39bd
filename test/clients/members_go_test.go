package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

func init() { memberLanguages["go"] = memberPrograms{startGoMisbehaviour, buildGoExample} }

func buildGoExample(t *testing.T, name string) []string {
	path := filepath.Join(t.TempDir(), name)
	if out, err := exec.Command("go", "build", "-o", path, "ayder/examples/"+name).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return []string{path}
}

// goMisbehaviour runs in the test's process.
type goMisbehaviour struct{ goStep }

func startGoMisbehaviour(t *testing.T, name, server, topic string) *program {
	_, input := io.Pipe()
	g := &goMisbehaviour{goStep{program: &program{t: t, name: "go", input: input}, ctx: t.Context()}}
	g.group = client.Group{Name: "of-" + topic, Topics: []string{topic}, Session: 5 * time.Minute}
	var err error
	g.Client, err = client.New(server, client.Options{Token: "dev", OnWarning: func(err error) {
		fmt.Fprintln(&g.log, err)
	}})
	testkit.Must(t, err)
	t.Cleanup(g.Close)
	g.run(map[string]func() error{
		"throw": g.throw, "break": g.breakOften, "cancel": g.cancel, "pool": g.pool, "keep": g.keep, "slow": g.slow,
		"buffered": g.buffered, "backlog": g.backlog,
	}[name])
	return g.program
}

func (g *goMisbehaviour) done(records ...client.Record) {
	for _, r := range records {
		g.print("done", r)
	}
}

func (g *goMisbehaviour) throw() error {
	g.group.UntilEnd = true
	consumer, batches := g.NewConsumer(g.group), 0
	loop := func() error {
		defer func() { _ = recover() }()
		for batch, err := range consumer.Batches(g.ctx, 5, time.Minute) {
			if err != nil {
				return err
			}
			batches++
			if batches == 2 {
				panic("the database is down")
			}
			g.done(batch...)
		}
		return nil
	}
	return cmp.Or(loop(), loop())
}

func (g *goMisbehaviour) breakOften() error {
	g.group.UntilEnd = true
	consumer := g.NewConsumer(g.group)
	for seen := 4; seen == 4; {
		seen = 0
		for r, err := range consumer.Records(g.ctx) {
			if err != nil {
				return err
			}
			seen++
			if seen == 4 {
				break
			}
			g.done(r)
		}
	}
	return nil
}

func (g *goMisbehaviour) cancel() error {
	ctx, cancel := context.WithCancel(g.ctx)
	defer cancel()
	for r, err := range g.Consume(ctx, g.group) {
		if err != nil {
			return err
		}
		g.done(r)
		if r.Offset == 4 {
			time.AfterFunc(20*time.Millisecond, cancel)
		}
	}
	return nil
}

func (g *goMisbehaviour) pool() error {
	g.group.ManualDone, g.group.MaxUnfinished = true, 5
	consumer, failure := g.NewConsumer(g.group), errors.New("no luck")
	var others sync.WaitGroup
	others.Add(11)
	var last error
	for r, err := range consumer.Records(g.ctx) {
		last = err
		switch {
		case err != nil:
		case r.Offset == 7:
			go func() {
				others.Wait()
				consumer.Fail(failure)
			}()
		default:
			go func() {
				g.done(r)
				consumer.Done(r)
				others.Done()
			}()
		}
	}
	if last != failure {
		return fmt.Errorf("the loop has ended with %v", last)
	}
	return nil
}

func (g *goMisbehaviour) keep() error {
	g.group.UntilEnd = true
	g.group.ManualDone, g.group.HandOver = true, 100*time.Millisecond
	consumer := g.NewConsumer(g.group)
	var kept []client.Record
	for r, err := range consumer.Records(g.ctx) {
		if err != nil {
			return err
		}
		if kept = append(kept, r); len(kept) == 4 {
			slices.Reverse(kept)
			g.done(kept...)
			consumer.Done(kept...)
			kept = nil
		}
	}
	return nil
}

func (g *goMisbehaviour) slow() error {
	g.group.UntilEnd = true
	for r, err := range g.Consume(g.ctx, g.group) {
		if err != nil {
			return err
		}
		if r.Offset == 1 {
			time.Sleep(2100 * time.Millisecond)
		}
		g.done(r)
	}
	return nil
}

func (g *goMisbehaviour) buffered() error {
	ctx, cancel := context.WithCancel(g.ctx)
	defer cancel()
	for r, err := range g.Consume(ctx, g.group) {
		switch {
		case err != nil:
			return err
		case string(r.Value) == "end":
			cancel()
		default:
			g.done(r)
		}
	}
	return nil
}

func (g *goMisbehaviour) backlog() error {
	quiet := g.group.Topics[0] + "-quiet"
	g.group.Topics = append(g.group.Topics, quiet)
	for r, err := range g.Consume(g.ctx, g.group) {
		if err == nil && r.Offset == 1000 {
			_, err = g.Produce(g.ctx, quiet, client.Message{})
		}
		if err != nil {
			return err
		}
		if r.Topic == quiet {
			g.print("quiet")
			break
		}
		time.Sleep(time.Millisecond)
		g.done(r)
	}
	return nil
}
