package cli

import (
	"context"
	"encoding/base64"
	"math"
	"strconv"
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

// nextBatch takes the lines that are ready, and reports whether more are. Only a pipe's first lines wait for others.
func (p *producer) nextBatch(source *lineSource, first bool) (lines [][]byte, more bool) {
	var wait time.Duration
	if p.progress.size > 0 {
		wait = math.MaxInt64
	} else if first {
		wait = firstLinesWait
	}
	ctx, cancel := context.WithTimeout(source.ctx, wait)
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

// planTurn plans the turn that follows the lines of sent. If lines are spread, it begins with those of next.
func (p *producer) planTurn(api *ayder.Client, sent tally, next [][]byte) (t turn, err error) {
	t = turn{api: api, bytes: math.MaxInt64, lasts: math.MaxInt64}
	if given, err := strconv.Atoi(p.query.Get("partition")); err == nil {
		t.options.Partition = &given
	}
	if !p.spreads() {
		return t, nil
	}
	if err := p.countPartitions(); err != nil || p.partitions == 0 {
		return t, err
	}
	t.options.Partition, t.lasts = new(int(p.partitionInTurn(0))), recountEvery
	if p.partitions == 1 {
		return t, nil
	}
	t.sizeBatches(next, max(p.progress.size, sent.inputBytes()), int64(p.partitions))
	t.api, err = p.spreader.library(p.s.client, int(p.partitions))
	return t, err
}

// sizeBatches gives each partition two batches of an input that has at least so many bytes, because partitions can
// differ by one batch. To save requests, a batch has room for batchLines lines like those of sample.
func (t *turn) sizeBatches(sample [][]byte, inputBytes, partitions int64) {
	var plain, encoded int64
	for _, line := range sample {
		plain += int64(len(line) + 1)
		encoded += int64(len(`{"value_b64":""}`) + base64.StdEncoding.EncodedLen(len(line)) + 1)
	}
	share := max(min(inputBytes/partitions/2, spreadBytesMax), plain*batchLines/int64(len(sample)))
	t.options.BatchBytes = int(min(share*encoded/plain, spreadBytesMax))
	if t.options.BatchBytes < spreadBytesMax {
		t.bytes = 8 * partitions * share // The next turn's batches are four times as large.
	}
}
