package cli

import (
	"math"
	"strconv"
	"time"
)

// turn is a part of the input that one Producer sends. Lines without keys go to each partition in turn, because the
// server would place the Producer's few large batches at random. Any other input is a single turn.
//
// A turn begins when the last is stored, so that no line is stored after one that has failed. That costs a round trip,
// so turns are as long as an even spread allows.
type turn struct {
	partition *int          // nil: the server chooses
	bytes     int64         // of input, after which it ends if it has batchLines lines
	lasts     time.Duration // at most
}

func (t turn) isFull(sent tally) bool {
	return sent.lines >= batchLines && sent.inputBytes() >= t.bytes
}

// planTurn plans the n-th turn, which follows the lines of sent.
func (p *producer) planTurn(n int, sent tally) (turn, error) {
	t := turn{bytes: math.MaxInt64, lasts: math.MaxInt64}
	if given, err := strconv.Atoi(p.query.Get("partition")); err == nil {
		t.partition = &given
	}
	if t.partition != nil || p.query.Has("key") || p.separator != "" {
		return t, nil
	}
	if err := p.countPartitions(); err != nil || p.partitions == 0 {
		return t, err
	}
	t.partition, t.lasts = new(int(p.partitionInTurn(n))), recountEvery
	switch partitions := int64(p.partitions); {
	case partitions == 1:
	case p.progress.size > 0:
		rounds := p.progress.size/(partitions*turnBytesMax) + 1
		t.bytes = p.progress.size / (partitions * rounds)
	default: // The input may end at any time, so a turn adds only a quarter to what a partition has.
		t.bytes, t.lasts = min(sent.inputBytes()/partitions/4, turnBytesMax), pipeTurnMax
	}
	return t, nil
}
