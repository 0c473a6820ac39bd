package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	ayder "ayder/client"
)

// talliesAhead is how many tallies may wait while earlier lines are being flushed.
const talliesAhead = 4096

// tally counts lines that the Producer has accepted, and the bytes of their values.
type tally struct{ lines, bytes int }

func (t *tally) add(more tally) { *t = tally{t.lines + more.lines, t.bytes + more.bytes} }

// inputBytes includes the line breaks.
func (t *tally) inputBytes() int64 { return int64(t.bytes + t.lines) }

// mayStream reports whether the library's Producer can do this run. It has no say in the keys, sizes, parameters or
// responses of its requests, and takes no JSON for the server to check.
func (p *producer) mayStream(f *pflag.FlagSet) bool {
	ownRequests := slices.ContainsFunc([]string{"batch", "concern", "delay", "header"}, f.Changed)
	return !ownRequests && !p.json && !p.full && !p.s.json && p.s.client.cluster == ""
}

// stream sends the lines through the library's Producer, which has several batches under way. It has no handler for
// failures, so no line is stored after one that has failed.
func (p *producer) stream(source *lineSource) error {
	api, err := p.quietLibrary()
	if err != nil {
		return err
	}
	p.hasRequestLimit = sync.OnceValue(p.askForRequestLimit)
	var total tally
	for source.await(source.ctx) {
		if p.spreads() {
			next, err := p.sendUntilBacklog(source, &total)
			if err != nil {
				return p.failedAfter(total.lines, err)
			} else if len(next) == 0 {
				break
			}
			source.unread(next...)
		}
		t, err := p.planTurn(api, source, total)
		if err != nil {
			return p.failedAfter(total.lines, err)
		}
		sent, err := p.sendTurn(t, source, total.lines)
		total.add(sent)
		stopped, failed := errors.AsType[*ayder.StoppedError](err)
		switch code := refusal(err).Code; {
		case err == nil:
		case !failed:
			return p.stoppedAfter(total.lines, err)
		case code == "unknown_partition" && p.hasShrunk():
			p.takeBack(stopped, source)
		case tooLarge(err) && !errors.Is(err, errUncertain):
			p.takeBack(stopped, source)
			line, _ := source.next(false)
			if err := p.sendBare(line, t); err != nil {
				return p.failedAfter(total.lines, err)
			}
			total.add(tally{1, len(line)})
		default:
			if err = withHint(stopped.Cause); errors.Is(stopped, errUncertain) && !errors.Is(err, errUncertain) {
				err = fmt.Errorf("%w; %w", err, errUncertain)
			}
			return p.failedAfter(total.lines, err)
		}
	}
	return p.stoppedAfter(total.lines, source.err())
}

// sendUntilBacklog lets the server place lines without keys for as long as one request at a time keeps up, because
// counting the partitions takes a request that is refused. It returns the batch that it has not sent, if any.
func (p *producer) sendUntilBacklog(source *lineSource, total *tally) ([][]byte, error) {
	for source.await(source.ctx) {
		lines, more := p.nextBatch(source, total.lines == 0)
		if more || time.Since(p.counted) < recountEvery {
			return lines, nil
		}
		// With route, a retry finds its first attempt even if the topic has grown.
		done, err := p.sendPieces(lines, 0, url.Values{"route": {"key"}})
		for _, line := range lines[:done] {
			total.add(tally{1, len(line)})
		}
		if err != nil {
			return nil, explainOldServer(err, "unknown_parameter")
		}
	}
	return nil, nil
}

func (p *producer) failedAfter(lines int, err error) error {
	return p.stoppedAfter(lines, fmt.Errorf("from line %d of the input: %w", lines+1, err))
}

// hasShrunk reports whether the topic was recreated with fewer partitions since they were counted.
func (p *producer) hasShrunk() bool {
	before := p.partitions
	p.counted = time.Time{}
	return before > 0 && p.countPartitions() == nil && p.partitions < before
}

// takeBack returns the lines that a Producer has not stored to their source.
func (p *producer) takeBack(stopped *ayder.StoppedError, source *lineSource) {
	var lines [][]byte
	for f := range stopped.Failures() {
		line := f.Message.Value
		if p.separator != "" {
			line = slices.Concat(f.Message.Key, []byte(p.separator), line)
		}
		lines = append(lines, line)
	}
	source.unread(lines...)
}

// sendBare sends a line without an envelope, which a proxy counts towards its limit on bodies.
func (p *producer) sendBare(line []byte, t turn) error {
	where := url.Values{}
	if t.options.Partition != nil {
		where.Set("partition", strconv.Itoa(*t.options.Partition))
	}
	if p.separator != "" {
		var key []byte
		key, line, _ = bytes.Cut(line, []byte(p.separator))
		where.Set("key", string(key))
	}
	return p.one(line, "", where)
}

// quietLibrary leaves out the Producer's warnings, because the command reports retries and its end itself.
func (p *producer) quietLibrary() (*ayder.Client, error) {
	c := p.s.client
	warn := c.options.OnWarning
	c.options.OnWarning = func(err error) {
		if !strings.HasPrefix(err.Error(), "the producer of") {
			warn(err)
		}
	}
	return c.library()
}

// sendTurn returns what it has stored. before is how many lines the earlier turns have had.
func (p *producer) sendTurn(t turn, source *lineSource, before int) (total tally, err error) {
	ctx := context.WithoutCancel(p.s.ctx) // What was read before an interrupt is stored.
	out := t.api.NewProducer(ctx, p.topic, t.options)
	reading, stop := context.WithTimeout(source.ctx, t.lasts)
	defer stop()
	sent := make(chan tally, talliesAhead)
	var confirming sync.WaitGroup
	confirming.Go(func() { p.confirm(ctx, out, sent, stop) })
	for err == nil && !t.isFull(total) && reading.Err() == nil && source.await(reading) {
		lines := source.batch(batchLines, false)
		var accepted tally
		for ; len(lines) > 0 && !t.isFull(total); lines = lines[1:] {
			var one tally
			if one, err = p.sendLine(ctx, out, lines[0], before+total.lines+1); err != nil {
				break
			}
			accepted.add(one)
			total.add(one)
		}
		source.unread(lines...)
		sent <- accepted
	}
	close(sent)
	confirming.Wait()
	if stopped, failed := errors.AsType[*ayder.StoppedError](out.Close(ctx)); failed {
		total.lines, err = int(stopped.Stored), stopped
		p.progress.add(before+total.lines-int(p.progress.messages), 0)
	}
	return total, err
}

func (p *producer) sendLine(ctx context.Context, out *ayder.Producer, line []byte, number int) (tally, error) {
	m := ayder.Message{Value: line}
	if p.query.Has("key") {
		m.Key = []byte(p.query.Get("key"))
	} else if p.separator != "" {
		var ok bool
		if m.Key, m.Value, ok = bytes.Cut(line, []byte(p.separator)); !ok {
			return tally{}, p.errNoSeparator(number)
		}
	}
	return tally{1, len(m.Value)}, out.Send(ctx, m)
}

// confirm counts what is stored. A failure ends the wait for input, which may be silent for long.
func (p *producer) confirm(ctx context.Context, out *ayder.Producer, sent <-chan tally, stop func()) {
	for t := range sent {
		for range len(sent) {
			t.add(<-sent)
		}
		if out.Flush(ctx) != nil {
			stop()
		} else {
			p.progress.add(t.lines, t.bytes)
		}
	}
}
