package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	ayder "ayder/client"
)

// talliesAhead is how many tallies may wait while earlier lines are being flushed.
const talliesAhead = 4096

// tally counts lines that the Producer has accepted, and the bytes of their values.
type tally struct{ lines, bytes int }

// mayStream reports whether the library's Producer can do this run. It has no say in the keys, sizes, parameters or
// responses of its requests, and takes no JSON for the server to check.
func (p *producer) mayStream(f *pflag.FlagSet) bool {
	ownRequests := slices.ContainsFunc([]string{"batch", "concern", "delay", "header"}, f.Changed)
	return !ownRequests && !p.json && !p.full && !p.s.json && p.s.client.cluster == ""
}

// await waits for the next line, and reports whether there is one.
func (s *lineSource) await() bool {
	line, ok := s.next(true)
	if ok {
		s.kept = append([]byte{}, line...) // An empty line must not be nil.
	}
	return ok
}

// serverRoutes reports whether the server chooses partitions as the Producer needs: by each line's key, and the same
// for a retry. Those before 0.3.0 do not know the parameter. Later ones refuse the request because it has no lines.
func (p *producer) serverRoutes() (bool, error) {
	q := p.linesCall(nil, url.Values{"route": {"key"}})
	q.repeat, q.asks = true, true
	_, err := p.s.doUninterrupted(q)
	if refused := refusal(err); refused.Status == http.StatusBadRequest {
		return refused.Code != "unknown_parameter", nil
	}
	return true, err
}

// stream sends the lines through the library's Producer, which has several batches under way. It has no handler for
// failures, so no line is stored after one that has failed.
func (p *producer) stream(source *lineSource) error {
	out, err := p.newProducer()
	if err != nil {
		return err
	}
	ctx := context.WithoutCancel(p.s.ctx) // What was read before an interrupt is stored.
	sent := make(chan tally, talliesAhead)
	var confirming sync.WaitGroup
	confirming.Go(func() { p.confirm(ctx, out, sent, source.stop) })
	lines, err := p.sendLines(ctx, out, source, sent)
	close(sent)
	confirming.Wait()
	stopped, failed := errors.AsType[*ayder.StoppedError](out.Close(ctx))
	if !failed {
		return p.stoppedAfter(lines, err)
	}
	lines, err = int(stopped.Stored), withHint(stopped.Cause)
	if errors.Is(stopped, errUncertain) && !errors.Is(err, errUncertain) {
		err = fmt.Errorf("%w; %w", err, errUncertain)
	}
	p.progress.add(lines-int(p.progress.messages), 0)
	return p.stoppedAfter(lines, fmt.Errorf("from line %d of the input: %w", lines+1, err))
}

func (p *producer) newProducer() (*ayder.Producer, error) {
	c := p.s.client
	warn := c.options.OnWarning
	c.options.OnWarning = func(err error) {
		if !strings.HasPrefix(err.Error(), "the producer of") { // The command reports retries and its end itself.
			warn(err)
		}
	}
	api, err := c.library()
	if err != nil {
		return nil, err
	}
	var o ayder.ProducerOptions
	if n, err := strconv.Atoi(p.query.Get("partition")); err == nil {
		o.Partition = &n
	}
	return api.NewProducer(context.WithoutCancel(p.s.ctx), p.topic, o), nil
}

// sendLines returns how many lines out has accepted. It tells sent of them as it goes.
func (p *producer) sendLines(
	ctx context.Context, out *ayder.Producer, source *lineSource, sent chan<- tally,
) (total int, err error) {
	var m ayder.Message
	if p.query.Has("key") {
		m.Key = []byte(p.query.Get("key"))
	}
	for err == nil {
		lines := source.batch(batchLines, false)
		if len(lines) == 0 {
			return total, source.err()
		}
		var t tally
		for _, line := range lines {
			ok := true
			m.Value = line
			if p.separator != "" {
				m.Key, m.Value, ok = bytes.Cut(line, []byte(p.separator))
			}
			if !ok {
				err = p.errNoSeparator(total + t.lines + 1)
				break
			}
			if err = out.Send(ctx, m); err != nil {
				break
			}
			t = tally{t.lines + 1, t.bytes + len(m.Value)}
		}
		total += t.lines
		sent <- t
	}
	return total, err
}

// confirm counts what is stored. A failure stops the input, which may be silent for long.
func (p *producer) confirm(ctx context.Context, out *ayder.Producer, sent <-chan tally, stop func()) {
	for t := range sent {
		for range len(sent) {
			more := <-sent
			t = tally{t.lines + more.lines, t.bytes + more.bytes}
		}
		if out.Flush(ctx) != nil {
			stop()
		} else {
			p.progress.add(t.lines, t.bytes)
		}
	}
}
