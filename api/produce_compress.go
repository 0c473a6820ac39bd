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
// encode and decode than their bytes cost to write. Envelopes have no such limit, because each is decoded anyway.
const compressLineBytesMin = 128

// compressedLines is the lines of a large batch, which a worker has compressed for the partitions that they will
// probably go to. They are stored plain if they are divided in another way after all, as when the topic grows.
type compressedLines struct {
	// What the worker needs of the request.
	defaults   record.Record
	hasTime    bool
	partitions uint32 // over which the lines are spread by key

	placed []uint32                 // the partition of each line, if they are spread
	shares map[int]*compressedShare // by their first line
	bytes  int                      // of the shares that are no part of the body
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
	if !x.isLarge() || x.compressed != nil || x.conn.loop != l || x.req == nil ||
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
	l := &x.lines
	return l.Count > 1 && !l.Delayed && (l.Envelopes != nil || l.Size(x.body)/l.Count >= compressLineBytesMin)
}

// compress runs on a worker, once the lines of x are checked and have their keys.
func (c *compressedLines) compress(x detachedRequest) {
	x.compressed = c
	if !x.hasLinesToCompress() && !x.lines.HasCompressedRows() {
		return
	}
	shares := [][]int{nil}
	if c.partitions > 1 && x.lines.Envelopes != nil {
		shares = c.divide(x.lines.Envelopes)
	}
	c.shares = make(map[int]*compressedShare, len(shares))
	for _, lines := range shares {
		if !c.takeRow(x, lines) {
			x.expand(lines)
			c.compressShare(x, lines)
		}
	}
}

// span returns the first of some lines, and their number. nil stands for all.
func (x *exchange) span(lines []int) (first, count int) {
	if lines == nil {
		return 0, x.lines.Count
	}
	return lines[0], len(lines)
}

// expand spares the loop from decompressing the rows of these lines.
func (x detachedRequest) expand(lines []int) {
	if lines == nil {
		x.lines.ExpandAll()
	}
	for _, i := range lines {
		x.lines.Whole(i)
	}
}

// takeRow reports whether the producer has compressed exactly these lines, so that nobody has to do that again.
func (c *compressedLines) takeRow(x detachedRequest, lines []int) bool {
	first, count := x.span(lines)
	row := x.lines.CompressedRow(first)
	switch {
	case row == nil || row.Count != count || (lines != nil && !slices.Equal(row.Lines, lines)):
		return false
	case c.defaults.HasKey || len(c.defaults.Headers) > 0 || x.lines.Delayed:
		return false
	case !recordbatch.WorthKeeping(&row.Compressed):
		x.expand(lines)
		return true
	}
	s := &compressedShare{row.Compressed, lines, row.NoTime && !c.hasTime}
	if row.NoTime {
		s.BaseMs, s.NewestMs = c.defaults.TimeMs, c.defaults.TimeMs
	}
	c.shares[first] = s
	return true
}

// divide foresees placeByKey.
func (c *compressedLines) divide(all []record.Record) [][]int {
	others := c.defaults.Key
	if i := slices.IndexFunc(all, func(m record.Record) bool { return m.HasKey }); i >= 0 && !c.defaults.HasKey {
		others = all[i].Key
	}
	c.placed = make([]uint32, len(all))
	sizes := make([]int, c.partitions)
	for i := range all {
		key := others
		if all[i].HasKey {
			key = all[i].Key
		}
		c.placed[i] = broker.PartitionOfKey(key, c.partitions)
		sizes[c.placed[i]]++
	}
	shares, space := make([][]int, c.partitions), make([]int, len(all))
	for n, size := range sizes {
		shares[n], space = space[:0], space[size:]
	}
	for i, n := range c.placed {
		shares[n] = append(shares[n], i)
	}
	return slices.DeleteFunc(shares, func(lines []int) bool { return len(lines) == 0 })
}

func (c *compressedLines) compressShare(x detachedRequest, lines []int) {
	first, count := x.span(lines)
	if count < 2 || !x.hasLinesToCompress() {
		return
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
		m = *x.lines.Whole(i)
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
	first, count := x.span(lines)
	s := x.compressed.shares[first]
	if s == nil || s.Count != count || (count < x.lines.Count && !slices.Equal(s.lines, lines)) {
		return to
	}
	if s.stamped {
		s.BaseMs, s.NewestMs = to.TimeMs(), to.TimeMs()
		s.Stamps = record.ServerStamps
	}
	return to.Compressed(&s.Compressed)
}
