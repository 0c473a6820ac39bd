package cli

import (
	"context"
	"encoding/base64"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	ayder "ayder/client"
)

// turn is a part of the input that one Producer sends. Input with keys or a partition is a single turn. Other input
// gets a new one when its batches can grow, or the partitions are counted again.
//
// A turn begins when the last is stored, so that no line is stored after one that has failed. That costs a round trip.
type turn struct {
	api     *ayder.Client
	options ayder.ProducerOptions
	bytes   int64         // of input, after which it ends
	lasts   time.Duration // at most
}

func (t turn) isFull(sent tally) bool { return sent.inputBytes() >= t.bytes }

// spreads reports whether a line may go to any partition.
func (p *producer) spreads() bool {
	return !p.query.Has("partition") && !p.query.Has("key") && p.separator == ""
}

// waitFor limits the wait for a pipe's lines. Those of a file always come.
func (p *producer) waitFor(source *lineSource, wait time.Duration) (context.Context, context.CancelFunc) {
	if p.progress.size > 0 {
		wait = math.MaxInt64
	}
	return context.WithTimeout(source.ctx, wait)
}

// nextBatch takes the lines that are ready, and reports whether more are. Only a pipe's first lines wait for others.
func (p *producer) nextBatch(source *lineSource, first bool) (lines [][]byte, more bool) {
	var wait time.Duration
	if first {
		wait = firstLinesWait
	}
	ctx, cancel := p.waitFor(source, wait)
	defer cancel()
	for size := 0; source.await(ctx); {
		line, _ := source.next(false)
		size += len(line)
		if len(lines) == batchLines || (size > batchBytes && len(lines) > 0) {
			source.unread(line)
			return lines, true
		}
		lines = append(lines, line)
	}
	return lines, false
}

// planTurn plans the turn that follows the lines of sent.
func (p *producer) planTurn(api *ayder.Client, source *lineSource, sent tally) (t turn, err error) {
	t = turn{api: api, bytes: math.MaxInt64, lasts: math.MaxInt64}
	if given, err := strconv.Atoi(p.query.Get("partition")); err == nil {
		t.options.Partition = &given
	}
	if !p.spreads() {
		return t, nil
	}
	go p.hasRequestLimit() // in the same round trip as the count
	if err := p.countPartitions(); err != nil || p.partitions == 0 {
		return t, err
	}
	t.options.Partition, t.lasts = new(int(p.partitionInTurn(0))), recountEvery
	if p.partitions == 1 {
		return t, nil
	}
	next := p.takeSample(source) // even if it is not used, because reading ahead fills the first batches
	if !p.hasRequestLimit() {
		t.sizeBatches(next, max(p.progress.size, sent.inputBytes()), int64(p.partitions))
	}
	t.api, err = p.spreader.library(p.s.client, int(p.partitions))
	return t, err
}

// askForRequestLimit reports whether the token has rate= or daily=. Batches are then full, as in the libraries, because
// a request for each partition could use up a quota. No answer means no limit: a gateway may pass on only produces.
func (p *producer) askForRequestLimit() bool {
	ctx, cancel := context.WithTimeout(p.s.ctx, limitsWait)
	defer cancel()
	quiet := &client{servers: p.s.client.servers, options: p.s.client.options, retry: limitsRetry}
	quiet.options.OnRetry = nil
	var token struct{ Limits string }
	err := quiet.fetch(ctx, getCall("/broker/token", nil), &token)
	return refusal(err).Status == http.StatusTooManyRequests ||
		strings.Contains(token.Limits, "rate=") || strings.Contains(token.Limits, "daily=")
}

// sample is the size of some lines: in the input, and in the envelopes by which a Producer measures its batches.
type sample struct{ lines, plain, encoded, longest int64 }

// takeSample measures the next lines, and leaves them in the source. For a short input, that is all of them.
func (p *producer) takeSample(source *lineSource) (s sample) {
	ctx, cancel := p.waitFor(source, sampleWait)
	defer cancel()
	var lines [][]byte
	for s.encoded < sampleBytes && source.await(ctx) {
		line, _ := source.next(false)
		lines = append(lines, line)
		size := int64(len(`{"value_b64":""}`) + base64.StdEncoding.EncodedLen(len(line)) + 1)
		s = sample{s.lines + 1, s.plain + int64(len(line)+1), s.encoded + size, max(s.longest, size)}
	}
	source.unread(lines...)
	return s
}

// sizeBatches gives all partitions equally many batches, and as few as possible, of an input that has at least so many
// bytes. To save requests, a batch has room for batchLines lines like those of next.
func (t *turn) sizeBatches(next sample, inputBytes, partitions int64) {
	inputBytes = max(inputBytes, next.plain)
	share := float64(inputBytes) * float64(next.encoded) / float64(next.plain) / float64(partitions)
	batches := math.Ceil(share / spreadBytesMax)
	if 2*partitions <= spreadConnsMin { // Partitions can differ by a batch, and these few can all be in flight.
		batches = max(batches, 2)
	}
	size := int64(share/batches) + next.longest // A batch ends before the line that overflows.
	t.options.BatchBytes = int(min(max(size, next.encoded*batchLines/next.lines), spreadBytesMax))
	// Small batches should take no more round trips than full ones would.
	t.options.InFlight = min(max(int(next.encoded)/t.options.BatchBytes+1, spreadConnsMin), spreadConnsMax)
	t.bytes = 4 * max(inputBytes, next.plain*batchLines/next.lines*partitions) // A longer input gets larger batches.
}
