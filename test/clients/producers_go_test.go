package clients

import (
	"bufio"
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

func init() { producerPrograms["go"] = startGoProducer }

// goProducer is a producer's program in Go. It runs in the test's process.
type goProducer struct {
	*program
	producer *client.Producer
	pending  map[int]*client.Submission
}

func startGoProducer(t *testing.T, servers, topic, mode string) *program {
	commands, input := io.Pipe()
	g := &goProducer{program: &program{t: t, name: "go", input: input}, pending: map[int]*client.Submission{}}
	warn := func(err error) { fmt.Fprintln(g.program, "warning", strings.TrimSpace(err.Error())) }
	token := func(context.Context) (string, error) { return "dev", nil }
	c, err := client.New(servers, client.Options{
		TokenFunc: token, WaitForToken: true, RetryFor: time.Second, OnWarning: warn,
	})
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	o := client.ProducerOptions{BatchBytes: 2000}
	if mode == "handler" {
		o.OnFailure = func(_ context.Context, f *client.Failure) { g.takeBack(f) }
	}
	g.producer = c.NewProducer(t.Context(), topic, o)
	g.run(func() error { return g.obey(t.Context(), commands) })
	return g.program
}

func (g *goProducer) obey(ctx context.Context, commands io.Reader) error {
	for lines := bufio.NewScanner(commands); lines.Scan(); {
		var word string
		var from, to int
		_, _ = fmt.Sscan(lines.Text(), &word, &from, &to) // Some have fewer numbers.
		switch word {
		case "send":
			for n := from; n < to; n++ {
				g.submit(ctx, n, 0)
			}
			fmt.Fprintln(g.program, "sent")
		case "huge":
			g.submit(ctx, from, 100_000)
			fmt.Fprintln(g.program, "sent")
		case "flush":
			fmt.Fprintln(g.program, "flush", g.flush(ctx))
		}
	}
	if err := g.producer.Close(ctx); !errors.As(err, new(*client.StoppedError)) {
		return err
	}
	return nil
}

func (g *goProducer) submit(ctx context.Context, n, size int) {
	m := client.Message{Key: fmt.Append(nil, n%16), Value: fmt.Appendf(nil, "%-*d", size, n)}
	s, err := g.producer.Submit(ctx, m)
	if err != nil {
		fmt.Fprintln(g.program, "rejected", n)
		return
	}
	g.pending[n] = s
}

func (g *goProducer) flush(ctx context.Context) string {
	err := g.producer.Flush(ctx)
	stopped, isStopped := errors.AsType[*client.StoppedError](err)
	if err != nil && !isStopped {
		return "failed"
	}
	for n, s := range g.pending {
		if at, err := s.Wait(ctx); err == nil {
			fmt.Fprintln(g.program, "stored", n, at.Partition, at.Offset)
		}
	}
	clear(g.pending)
	if !isStopped {
		return "ok"
	}
	for f := range stopped.Failures() {
		g.takeBack(f)
	}
	return "stopped"
}

func (g *goProducer) takeBack(f *client.Failure) {
	how := "unsent"
	if errors.Is(f, client.ErrUncertain) {
		how = "uncertain"
	} else if refusal, is := errors.AsType[*client.Error](f); is {
		how = refusal.Code
	}
	fmt.Fprintln(g.program, "back", strings.TrimSpace(string(f.Message.Value)), how)
}
