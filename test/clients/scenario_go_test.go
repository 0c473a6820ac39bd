package clients

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

// goProgram is the scenario's program in Go. It runs in the test's process.
type goProgram struct {
	*program
	client  *client.Client
	topic   string
	pauseMs atomic.Int64
	stopped atomic.Bool
}

func startGo(t *testing.T, trust *tls.Config, servers, refusing, absent, topic string) *program {
	connect := func(servers string, o client.Options) *client.Client {
		c, err := client.New(servers, o)
		testkit.Must(t, err)
		t.Cleanup(c.Close)
		return c
	}
	commands, input := io.Pipe()
	g := &goProgram{program: &program{t: t, input: input}, topic: topic}
	for _, server := range []string{refusing, absent} {
		c := connect(server, client.Options{RetryFor: 200 * time.Millisecond})
		_, err := c.Produce(t.Context(), topic, client.Message{})
		if refusal, ok := errors.AsType[*client.Error](err); ok {
			fmt.Fprintln(g, "refused", refusal.Code)
		} else if errors.Is(err, client.ErrUnreachable) {
			fmt.Fprintln(g, "unavailable", err)
		}
	}
	g.client = connect(servers, client.Options{Token: "dev", TLS: trust, RetryFor: testkit.HangGuard})
	g.run(func() error { return g.obey(commands) })
	return g.program
}

func (g *goProgram) obey(commands *io.PipeReader) error {
	ctx, cancel := context.WithCancel(g.t.Context())
	var parts sync.WaitGroup
	defer parts.Wait()
	defer cancel()
	spawn := func(part func() error) {
		parts.Go(func() {
			if err := part(); err != nil {
				g.t.Error(err)
				_ = commands.Close()
			}
		})
	}
	spawn(func() error { return g.produce(ctx) })
	spawn(func() error { return g.consume(ctx, "first") })
	spawn(func() error { return g.work(ctx) })
	lines := bufio.NewScanner(commands)
	for lines.Scan() {
		switch lines.Text() {
		case "join":
			spawn(func() error { return g.consume(ctx, "second") })
		case "pause":
			fmt.Fprintln(g, "pause", g.pauseMs.Swap(0))
		case "stop":
			g.stopped.Store(true)
		}
	}
	return lines.Err()
}

func (g *goProgram) produce(ctx context.Context) error {
	n := 0
	for ; !g.stopped.Load(); n++ {
		start, m := time.Now(), client.Message{Key: fmt.Append(nil, n%scenarioKeys), Value: fmt.Append(nil, n)}
		if _, err := g.client.Produce(ctx, g.topic, m); err != nil {
			return err
		}
		if ms := time.Since(start).Milliseconds(); ms > g.pauseMs.Load() {
			g.pauseMs.Store(ms)
		}
		fmt.Fprintln(g, "produced", n)
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Fprintln(g, "stopped", n)
	return nil
}

func (g *goProgram) consume(ctx context.Context, member string) error {
	group := client.Group{Name: "of-" + g.topic, Topics: []string{g.topic}, Session: 2 * time.Minute}
	for r, err := range g.client.Consume(ctx, group) {
		if err != nil {
			return err
		}
		fmt.Fprintln(g, "consumed", member, string(r.Value))
	}
	return nil
}

func (g *goProgram) work(ctx context.Context) error {
	queue := client.Queue{Topic: g.topic, Group: "workers", Concurrency: 4, Lease: time.Second}
	return g.client.Work(ctx, queue, func(_ context.Context, job client.Job) error {
		_, err := fmt.Fprintln(g, "worked", string(job.Value))
		return err
	})
}
