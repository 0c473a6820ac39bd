package link

import (
	"context"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
)

// The first link that a message crosses adds originHeader, and later ones count in hopsHeader.
const originHeader, hopsHeader = "ayder-origin", "ayder-hops"

// The writer that has a position's lineage is named like the position's own, with lineageSuffix. Stored names say
// "trail" for a lineage.
const writerPrefix, lineageSuffix = "link.", "-trail"

func (s Sender) check() error {
	if s.Link == "" || s.Partitions == 0 || s.Partitions > engine.TopicPartitionsMax ||
		strings.Contains(s.History, ".") || !engine.ValidName(s.writer(s.Partitions)) {
		return problem.BadPage.With("a sender needs valid names as link and history, and 1 to %d partitions",
			engine.TopicPartitionsMax)
	}
	return nil
}

func (s Sender) writer(partition uint32) string {
	return writerPrefix + s.Link + "." + s.History + "." + strconv.Itoa(int(partition))
}

// siteOf returns the site that a link's first history names. Those after a fork or a resume name none.
func siteOf(history string) string {
	if site, _, first := strings.Cut(history, "-"); first {
		return site
	}
	return ""
}

// Open implements end. A new writer is stored at once, so that it stays in its partition when the topic grows. It
// joins those of the link's earlier histories, so that a key keeps its order.
func (l Local) Open(_ context.Context, from Sender) (*Opened, error) {
	if err := from.check(); err != nil {
		return nil, err
	}
	var t *engine.Topic
	var err error
	if from.Link == broker.MoveLink { // A move makes its own topic, so it was aborted if that is missing.
		t, err = l.call.SealedTopic(l.topic, false)
	} else {
		t, err = l.destination(from.Compaction, from.Partitions)
	}
	if err != nil {
		return nil, err
	}
	o := &Opened{Into: make([]uint32, from.Partitions), Positions: make([]Position, from.Partitions)}
	o.Bytes = l.service.MessageBytes
	if from.Compaction != nil {
		o.Compacted = new(t.Compacted())
	}
	for n := range from.Partitions {
		o.Into[n] = n
		if from.Partitions != t.Partitions() {
			o.Into[n] = (broker.PartitionOfKey([]byte(from.Link), t.Partitions()) + n) % t.Partitions()
		}
	}
	stored := make([]string, from.Partitions)
	prefix := writerPrefix + from.Link + "."
	initial := Position{}.String()
	lineages := make([]string, from.Partitions)
	err = l.call.Visit(broker.Partitions(t), func(p *engine.Partition) {
		for w := range p.WritersWith(prefix) {
			history, number, _ := strings.Cut(w.Name[len(prefix):], ".")
			if site := siteOf(history); site != "" && site != siteOf(from.History) && w.Position != initial {
				o.NameReused = true
			}
			switch n, err := strconv.Atoi(number); {
			case err != nil || n < 0 || n >= len(stored):
			case history == from.History && (stored[n] == "" || stored[n] == initial): // a late Open may store it twice
				o.Into[n], stored[n] = p.Stream().Partition, w.Position
				lineages[n] = p.Writer(w.Name + lineageSuffix).Position
			case stored[n] == "":
				o.Into[n] = p.Stream().Partition
			}
		}
	})
	if err != nil {
		return nil, err
	}
	var newWriters []broker.Copy
	for n := range from.Partitions {
		if stored[n] == "" {
			move := broker.Move{Writer: from.writer(n), To: initial}
			newWriters = append(newWriters, broker.Copy{Move: move, Into: t.Partition(o.Into[n])})
		} else if o.Positions[n], err = parsePosition(stored[n]); err != nil {
			return nil, problem.PositionMismatch.With("a client has moved writer %q to %q", from.writer(n), stored[n])
		} else if text, matches := strings.CutPrefix(lineages[n], o.Positions[n].digest()); matches {
			o.Positions[n].Lineage = text
		}
	}
	return o, l.call.AppendCopies(t, newWriters)
}

var decoder = sync.OnceValue(func() *zstd.Decoder {
	d, _ := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(record.FrameBytesMax))
	return d // the options are valid
})

func tooLarge(size, most int) error {
	return problem.TooLarge.With("%d bytes exceed the %d that the destination's --body-bytes allows", size, most)
}

// Write implements end. It trusts the page no more than a producer's request.
func (l Local) Write(ctx context.Context, pg *Page) error {
	if err := pg.Sender.check(); err != nil {
		return err
	}
	if pg.Bytes < 0 || pg.Bytes > l.service.MessageBytes {
		return tooLarge(pg.Bytes, l.service.MessageBytes)
	}
	t, err := l.call.SealedTopic(l.topic, false)
	if err != nil {
		return err
	}
	b := l.call.Broker()
	memory := b.ClaimMemory(l.call.Scope)
	defer memory.Release()
	ctx, cancel := context.WithTimeout(ctx, broker.MemoryWaitMax)
	defer cancel()
	if memory.Wait(ctx, pg.Bytes) != nil {
		return problem.Overloaded
	}
	l.call.Scope.Limit().Charge(netpoll.Now(), pg.Bytes-len(pg.records))
	records, err := decoder().DecodeAll(pg.records, b.Buffers().Get(pg.Bytes))
	if err != nil || len(records) != pg.Bytes {
		return problem.BadPage.With("the records are not %d bytes compressed with zstd", pg.Bytes)
	}
	copies, err := pg.copies(records, t.Compacted())
	for i := 0; i < len(copies) && err == nil; i++ {
		copies[i].Into, err = broker.PartitionOf(t, pg.Parts[i].Into)
	}
	if err == nil {
		err = l.call.AppendCopies(t, copies)
	}
	if err == nil { // after an error a loop may still be reading them
		b.Buffers().Put(records)
	}
	if err == nil && needsOrder(t) { // so that the next page is stored later, however fast the disk is
		time.Sleep(time.Millisecond)
	}
	return err
}

// copies checks the page's records, and divides them among its parts.
func (pg *Page) copies(records []byte, keyed bool) (copies []broker.Copy, err error) {
	it := (&record.Section{Type: record.SectionRecords, Body: records}).Records()
	rewriter := &headerRewriter{origin: record.AppendHeader(nil, []byte(originHeader), []byte(pg.Sender.Link))}
	rewriter.disabled = pg.Sender.Link == broker.MoveLink
	seen, m := map[uint32]bool{}, new(record.Record)
	var pace broker.Pacer
	for _, part := range pg.Parts {
		if seen[part.Partition] || part.Partition >= pg.Sender.Partitions {
			return nil, problem.BadPage.With("partition %d occurs twice, or is not the sender's", part.Partition)
		}
		seen[part.Partition] = true
		again := it
		c := broker.Copy{Count: int(part.Count), Next: func(int) *record.Record {
			again.Read(m)
			rewriter.rewrite(m)
			return m
		}}
		c.Move = broker.Move{Writer: pg.Sender.writer(part.Partition), From: part.From.String(), To: part.To.String()}
		if text := part.To.Lineage; text != "" {
			c.Note = broker.Move{Writer: c.Writer + lineageSuffix, To: part.To.digest() + text}
			if len(text) > lineageBytesMax || !engine.ValidName(text) || !engine.ValidName(c.Note.Writer) {
				return nil, problem.BadPage.With("the trail of partition %d is malformed", part.Partition)
			}
		}
		for range part.Count {
			pace.Step()
			switch {
			case !it.Read(m) || !producible(m):
				return nil, problem.BadPage.With("a record of partition %d is missing or malformed", part.Partition)
			case keyed && !m.HasKey:
				return nil, problem.KeyRequired.With("the destination is compacted, so a message needs a key")
			case rewriter.rewrite(m) > hopsMax:
				return nil, problem.LinkCycle.With("it has crossed %d links, which seem to form a cycle", hopsMax)
			}
			c.Bytes += m.Size()
			c.Delayed = c.Delayed || m.DeliverAtMs != 0
		}
		copies = append(copies, c)
	}
	if it.Read(m) || it.Err() != nil {
		return nil, problem.BadPage.With("there are more records than the parts count")
	}
	return copies, nil
}

// producible reports whether a producer could have caused m.
func producible(m *record.Record) bool {
	const headersMax = record.HeadersMax + wire.LetterHeaders + 2 // with those of links
	for rest, count := m.Headers, 1; len(rest) > 0; count++ {
		name, _, after, ok := record.NextHeader(rest)
		rest = after
		if !ok || count > headersMax || len(name) > record.HeaderNameMax || !utf8.Valid(name) {
			return false
		}
	}
	return !m.HasIdem && len(m.Idem) == 0 && !m.IsDelay && !m.Letter && !m.Everywhere &&
		(m.HasKey || len(m.Key) == 0) && len(m.Key) <= record.KeyBytesMax && (!m.Null || len(m.Value) == 0) &&
		m.TimeMs <= math.MaxInt64 && m.DeliverAtMs <= wire.DeliverAtMsMax
}

// headerRewriter gives messages the headers of a link. They are valid until its next call.
type headerRewriter struct {
	origin, headers []byte
	disabled        bool // a move leaves messages as they are
}

// rewrite returns how many links m has crossed, with this one.
func (h *headerRewriter) rewrite(m *record.Record) (hops int) {
	if h.disabled {
		return 0
	}
	h.headers = h.headers[:0]
	for name, value, rest, ok := record.NextHeader(m.Headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		switch string(name) {
		case hopsHeader:
			n, _ := strconv.Atoi(string(value)) // anything else counts as none
			hops = max(hops, min(n, hopsMax))
			continue
		case originHeader:
			hops = max(hops, 1)
		}
		h.headers = record.AppendHeader(h.headers, name, value)
	}
	hops++
	if hops == 1 {
		h.headers = append(h.headers, h.origin...)
	} else {
		h.headers = record.AppendHeader(h.headers, []byte(hopsHeader), []byte(strconv.Itoa(hops)))
	}
	m.Headers = h.headers
	return hops
}
