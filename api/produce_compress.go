package api

import (
	"bytes"
	"slices"

	"ayder/api/ndjson"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// compressLineBytesMin is the average size of lines from which a batch is compressed. Shorter ones cost more time to
// encode and decode than their bytes cost to write.
const compressLineBytesMin = 128

// compressedLines is the lines of a large batch, which a worker has compressed for the partitions that they will
// probably go to. They are stored plain if they are divided in another way after all, as when the topic grows.
type compressedLines struct {
	// What the worker needs of the request.
	defaults   record.Record
	hasTime    bool
	partitions uint32 // over which the lines are spread by key

	shares map[int]*compressedShare // by their first line
	bytes  int
}

// compressedShare is the lines for one partition.
type compressedShare struct {
	record.Compressed
	lines   []int // nil: all
	stamped bool  // they get the server's time when they are appended
}

// planCompression returns nil if the lines of x are not to be compressed, or have been.
func (l *loop) planCompression(x *exchange) *compressedLines {
	a := &x.args
	if len(x.lines.Text(x.body)) <= inlineLinesBytes || x.compressed != nil || x.conn.loop != l || x.req == nil ||
		x.flags&likeC != 0 || x.delayed() || x.dedupes() || (x.lines.Count > 0 && !x.hasLinesToCompress()) {
		return nil
	}
	t := l.engine.Topic(a.topic)
	if !l.server.broker.Compresses(t) {
		return nil
	}
	m, err := l.requestMessage(x)
	if err != nil { // The request is refused for it later.
		return nil
	}
	c := &compressedLines{hasTime: a.has(pTime), partitions: 1}
	c.defaults = record.Record{HasKey: m.HasKey, Key: bytes.Clone(m.Key), Headers: bytes.Clone(m.Headers)}
	if c.hasTime {
		c.defaults.TimeMs = a.timeMs
	}
	if a.has(pRoute) {
		c.partitions = t.Partitions()
	}
	return c
}

func (x *exchange) hasLinesToCompress() bool {
	return x.lines.Count > 1 && !x.lines.Delayed && len(x.lines.Text(x.body))/x.lines.Count >= compressLineBytesMin
}

// compress runs on a worker, once the lines of x are checked and have their keys.
func (c *compressedLines) compress(x detachedRequest) {
	x.compressed = c
	if !x.hasLinesToCompress() {
		return
	}
	c.shares = map[int]*compressedShare{}
	if c.partitions == 1 || x.lines.Envelopes == nil {
		c.compressShare(x, nil)
		return
	}
	for _, lines := range c.divide(x.lines.Envelopes) {
		if len(lines) > 1 {
			c.compressShare(x, lines)
		}
	}
}

// divide foresees placeByKey.
func (c *compressedLines) divide(all []record.Record) map[uint32][]int {
	others := c.defaults.Key
	if i := slices.IndexFunc(all, func(m record.Record) bool { return m.HasKey }); i >= 0 && !c.defaults.HasKey {
		others = all[i].Key
	}
	shares := map[uint32][]int{}
	for i := range all {
		key := others
		if all[i].HasKey {
			key = all[i].Key
		}
		n := broker.PartitionOfKey(key, c.partitions)
		shares[n] = append(shares[n], i)
	}
	return shares
}

func (c *compressedLines) compressShare(x detachedRequest, lines []int) {
	first, count := 0, x.lines.Count
	if lines != nil {
		first, count = lines[0], len(lines)
	}
	m, rest := c.defaults, x.lines.Text(x.body)
	ownTimes := 0
	batch, ok := recordbatch.Compress(recordbatch.Snappy, count, func(i int) *record.Record {
		if x.lines.Envelopes == nil {
			m.Value, rest = x.lines.Cut(rest)
			return &m
		}
		if lines != nil {
			i = lines[i]
		}
		m = x.lines.Envelopes[i]
		if ndjson.HasTime(&m) {
			ownTimes++
		}
		return ndjson.Complete(&m, &c.defaults, 0, false)
	})
	// The server's time is not known yet. It can be added later only if all lines get it.
	if stamped := !c.hasTime && ownTimes < count; ok && (!stamped || ownTimes == 0) {
		c.shares[first] = &compressedShare{batch, lines, stamped}
		c.bytes += len(batch.Data)
	}
}

// drop has the lines stored plain.
func (c *compressedLines) drop() { c.shares, c.bytes = nil, 0 }

// withCompressed has the Appender store some lines of x compressed, if exactly those are. nil stands for all lines.
func (x *exchange) withCompressed(
	b *broker.Broker, to broker.Appender, p *engine.Partition, lines []int,
) broker.Appender {
	if x.compressed == nil || !b.Compresses(b.Engine().TopicByID(p.Stream().Topic)) {
		return to
	}
	first, count := 0, x.lines.Count
	if lines != nil {
		first, count = lines[0], len(lines)
	}
	s := x.compressed.shares[first]
	if s == nil || s.Count != count || (count < x.lines.Count && !slices.Equal(s.lines, lines)) {
		return to
	}
	if s.stamped {
		s.BaseMs, s.NewestMs = to.TimeMs(), to.TimeMs()
	}
	return to.Compressed(&s.Compressed)
}
