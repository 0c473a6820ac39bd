package cli

import (
	"errors"
	"hash/fnv"
	"math"
	"net/url"
	"regexp"
	"strconv"
	"time"
)

// choosePartition picks the partition of the n-th batch, unless the user gave one. A partition remembers only its own
// idempotency keys, so every attempt must reach the same one. The server would not guarantee that after the topic has
// grown.
func (p *producer) choosePartition(n int) (url.Values, error) {
	where := url.Values{}
	if p.query.Has("partition") || p.query.Has("key") {
		return where, nil
	}
	if err := p.countPartitions(); err != nil {
		return nil, err
	}
	if p.partitions > 0 {
		where.Set("partition", strconv.FormatUint(p.partitionInTurn(n), 10))
	}
	return where, nil
}

func (p *producer) partitionInTurn(n int) uint64 {
	return (uint64(hash([]byte(p.prefix))) + uint64(n)) % p.partitions
}

var errNoPartitionCount = errors.New("the server did not report the topic's partition count")

var partitionCount = regexp.MustCompile(`(\d+) partitions$`)

// countPartitions gets the partition count from the error for a partition that cannot exist. Unlike describing the
// topic, that works with a write-only token, and before the topic is created.
func (p *producer) countPartitions() error {
	if !p.counted.IsZero() && (p.full || time.Since(p.counted) <= recountEvery) {
		return nil
	}
	q := p.call("/produce", []byte("?"), url.Values{"partition": {strconv.FormatUint(math.MaxUint32, 10)}})
	q.repeat, q.asks = true, true
	_, err := p.s.doUninterrupted(q)
	refused := refusal(err)
	if refused.Code != "unknown_partition" {
		return err
	}
	if m := partitionCount.FindStringSubmatch(refused.Message); m != nil {
		p.partitions, _ = strconv.ParseUint(m[1], 10, 32)
	}
	p.counted = time.Now()
	return nil
}

func hash(b []byte) uint32 {
	h := fnv.New32a()
	h.Write(b)
	return h.Sum32()
}
