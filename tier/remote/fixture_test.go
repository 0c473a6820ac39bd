package remote

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/tier/parquetfile"
)

// The tests run in virtual time, in which only the store and the readers' own pauses take any.

const (
	latency = 50 * time.Millisecond

	small budget.Budget = 128 << 20
	large budget.Budget = 0
)

// bucket is a store in memory.
type bucket struct {
	objstore.Store

	mu      sync.Mutex
	objects map[string][]byte
	frozen  bool
	err     error

	rate   int // bytes a second, which all downloads share evenly; 0: no limit
	freeAt time.Time

	ranges int                                   // requests for them
	stall  func(request, sent int) time.Duration // before each part of an answer; may be nil
}

func (b *bucket) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *bucket) request(ctx context.Context) (err error) {
	answer := time.After(latency)
	b.change(func() {
		err = b.err
		if b.frozen {
			answer = nil
		}
	})
	select {
	case <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (b *bucket) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	if err := b.request(ctx); err != nil {
		return nil, 0, err
	}
	b.mu.Lock()
	data, found := b.objects[name]
	b.ranges++
	request := b.ranges
	b.mu.Unlock()
	size := int64(len(data))
	if !found {
		return nil, 0, objstore.ErrNotFound
	} else if off < 0 {
		off = max(size-n, 0)
	}
	data = bytes.Clone(data[min(off, size):min(off+n, size)])
	if err := b.send(ctx, request, len(data)); err != nil {
		return nil, 0, err
	}
	return data, size, nil
}

func (b *bucket) send(ctx context.Context, request, size int) error {
	for sent := 0; sent < size && (b.rate > 0 || b.stall != nil); {
		part, due := min(size-sent, 32<<10), time.Now()
		b.change(func() {
			if b.stall != nil {
				due = due.Add(b.stall(request, sent))
			}
			if b.rate > 0 {
				if b.freeAt.After(due) {
					due = b.freeAt
				}
				due = due.Add(time.Duration(part) * time.Second / time.Duration(b.rate))
				b.freeAt = due
			}
		})
		select {
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
			return ctx.Err()
		}
		objstore.ReportProgress(ctx, part)
		sent += part
	}
	return nil
}

// bytes is the size of all files.
func (b *bucket) bytes() (sum int) {
	for _, data := range b.objects {
		sum += len(data)
	}
	return sum
}

func (b *bucket) Walk(ctx context.Context, folder string, visit func(objstore.Object) error) error {
	if err := b.request(ctx); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for name := range b.objects {
		if below, in := strings.CutPrefix(name, folder+"/"); in {
			if err := visit(objstore.Object{Name: below}); err != nil {
				return err
			}
		}
	}
	return nil
}

// history is a topic that has evicted all its messages. Its engine logs the manifest; floors and gaps are set by hand.
type history struct {
	*engine.Engine
	t      *testing.T
	bucket *bucket
	batch  *record.Batch
	index  uint64

	valueBytes, groupBytes int
	timeOf                 func(offset uint64) uint64
	dress                  func(*record.Record) // changes a message before it is written; may be nil
	oldEntries             bool                 // they lack OldestMs

	entries    [][]byte
	entryReads atomic.Int64
	paths      []string

	floor   atomic.Uint64 // of every partition
	deleted atomic.Bool
	gaps    map[record.Stream][]engine.Gap
}

func newHistory(t *testing.T, partitions, valueBytes, groupBytes int) *history {
	h := &history{
		Engine: engine.New(engine.Config{}), t: t, bucket: &bucket{objects: map[string][]byte{}},
		batch:      record.NewBatch(),
		valueBytes: valueBytes, groupBytes: groupBytes, timeOf: func(offset uint64) uint64 { return 1000 + offset },
	}
	h.log(func(c *engine.Catalogue, b *record.Batch, _ engine.Opener) error {
		_, err := c.CreateTopic(b, engine.TopicSpec{Name: "t", Partitions: uint32(partitions)})
		return err
	})
	h.log(func(c *engine.Catalogue, _ *record.Batch, open engine.Opener) error {
		_, err := c.TierTopic(open, h.TopicByID(1), &engine.TierSettings{})
		return err
	})
	return h
}

func (h *history) log(write func(*engine.Catalogue, *record.Batch, engine.Opener) error) {
	b := h.batch
	b.Reset(1 << 20)
	testkit.Must(h.t, write(h.Shard(0).Catalogue(), b, func(int) (*record.Batch, error) { return b, nil }))
	h.index++
	b.Seal(record.Header{Index: h.index, Kind: record.KindBatch}, 0)
	frame := b.Frame()
	testkit.Must(h.t, h.ApplyReplay(frame))
	for it := frame.Iter(); ; {
		sec, ok := it.Next()
		if !ok {
			return
		} else if sec.Stream == engine.ManifestStream(1) {
			h.entries = append(h.entries, bytes.Clone(sec.Body))
		}
	}
}

func stream(partition int) record.Stream {
	return record.Stream{Topic: 1, Partition: uint32(partition)}
}

// noise does not compress within a page.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

func (h *history) value(partition int, offset uint64) []byte {
	return noise()[(partition*7919+int(offset)*h.valueBytes)%(1<<20):][:h.valueBytes]
}

func (h *history) message(partition int, offset uint64) *record.Record {
	m := &record.Record{TimeMs: h.timeOf(offset), Value: h.value(partition, offset)}
	if h.dress != nil {
		h.dress(m)
	}
	return m
}

func (h *history) encode(path string, parts []engine.TierPart) {
	w := parquetfile.NewWriter(path, parquetfile.Limits{GroupBytes: h.groupBytes})
	for p, part := range parts {
		for at := part.First; at < part.End.Offset; at++ {
			testkit.Must(h.t, w.Add(uint32(p), at, 1, h.message(p, at)))
		}
	}
	data, err := w.Close()
	testkit.Must(h.t, err)
	h.bucket.change(func() { h.bucket.objects[path] = data })
}

// list evicts a file with so many messages of each partition, and does not store it.
func (h *history) list(count func(partition int) int) []engine.TierPart {
	old, next := h.Manifest(1), engine.Manifest{Topic: 1, Name: "t", Folder: "t/x"}
	if old != nil {
		next = *old
	}
	f := &engine.TierFile{Number: next.Next, Name: fmt.Sprintf("day=2027-01-04/%010d-a.parquet", next.Next)}
	next.Ends, next.Local = nil, nil
	h.log(func(_ *engine.Catalogue, b *record.Batch, _ engine.Opener) error {
		for p := range int(h.TopicByID(1).Partitions()) {
			var part engine.TierPart
			if old != nil {
				part = engine.TierPart{First: old.Ends[p].Offset, End: old.Ends[p]}
			}
			for range count(p) {
				b.AppendRecord(stream(p), part.End.Offset, &record.Record{})
				part.NewestMs = max(part.NewestMs, h.timeOf(part.End.Offset))
				if ms := h.timeOf(part.End.Offset); !h.oldEntries && (f.OldestMs == 0 || ms < f.OldestMs) {
					f.OldestMs = ms
				}
				part.End.Offset++
			}
			part.End.NewestMs = max(part.End.NewestMs, part.NewestMs)
			f.Parts = append(f.Parts, part)
			next.Ends, next.Local = append(next.Ends, part.End), append(next.Local, part.End.Mark)
		}
		return nil
	})
	next.Next++
	next.Evicted, next.Files = next.Next, next.Next
	h.log(func(c *engine.Catalogue, _ *record.Batch, open engine.Opener) error {
		_, _, err := c.PutManifest(open, 1, old, &next, f)
		return err
	})
	h.paths = append(h.paths, next.Folder+"/"+f.Name)
	return f.Parts
}

func (h *history) evict(count func(partition int) int) {
	parts := h.list(count)
	h.encode(h.paths[len(h.paths)-1], parts)
}

// withFiles adds files that have equally many messages of each partition.
func (h *history) withFiles(files, messages int) *history {
	for range files {
		h.evict(func(int) int { return messages })
	}
	return h
}

func part(first, next uint64) []engine.TierPart {
	return []engine.TierPart{{First: first, End: engine.TierEnd{Mark: engine.Mark{Offset: next}}}}
}

func (h *history) NeededFrom(record.Stream) (uint64, bool) { return h.floor.Load(), !h.deleted.Load() }

func (h *history) Gaps(s record.Stream, offset uint64) []engine.Gap {
	return slices.DeleteFunc(slices.Clone(h.gaps[s]), func(g engine.Gap) bool { return g.Next <= offset })
}

func (h *history) SkipGaps(s record.Stream, offset uint64) uint64 {
	if gaps := h.Gaps(s, offset); len(gaps) > 0 && gaps[0].First <= offset {
		return gaps[0].Next
	}
	return offset
}

// entryLog has a history's entries.
type entryLog struct {
	broker.Reader
	*history
}

func (l entryLog) Read(s record.Stream, at, _ uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	l.entryReads.Add(1)
	if l.SkipGaps(s, at) == at {
		visit(record.Section{Type: record.SectionRecords, Stream: s, Base: at, Count: 1, Body: l.entries[at]})
	}
	return at + 1, nil
}

// node reads a history.
type node struct {
	*Reader
	h         *history
	t         *testing.T
	peakBytes atomic.Int64
	broker.RemoteManner
}

func (h *history) on(memory budget.Budget, test func(*testing.T, *node)) {
	synctest.Test(h.t, func(t *testing.T) {
		r := New(Options{
			Store: h.bucket, Engine: h, NewReader: func() broker.Reader { return entryLog{history: h} },
			Memory: memory, Logger: slog.New(slog.DiscardHandler), Clock: clock.System{},
		})
		defer r.Close()
		test(t, &node{Reader: r, h: h, t: t})
	})
}

// page reads up to limit messages, checks them, and returns their offsets.
func (n *node) page(partition int, offset, end uint64, limit int, sinceMs uint64) (offsets []uint64, _ error) {
	q := broker.RemoteRead{
		Stream: stream(partition), Offset: offset, End: end, SinceMs: sinceMs, Aside: func(wait func()) { wait() },
		RemoteManner: n.RemoteManner,
	}
	err := n.Read(q, func(sec record.Section) bool {
		if held := n.MemoryBytes(); held > n.peakBytes.Load() {
			n.peakBytes.Store(held)
		}
		var m record.Record
		at := sec.Base
		for it := sec.Records(); it.Read(&m); at++ {
			right := bytes.Equal(m.Value, n.h.value(partition, at)) && m.TimeMs == n.h.timeOf(at)
			if at < offset || at >= end || !right {
				n.t.Errorf("a wrong message at offset %d of partition %d", at, partition)
			}
			if len(offsets) < limit && m.TimeMs >= sinceMs {
				offsets = append(offsets, at)
			}
		}
		if at != sec.Base+uint64(sec.Count) {
			n.t.Errorf("the section at %d counts %d messages, and ends at %d", sec.Base, sec.Count, at)
		}
		return len(offsets) < limit
	})
	return offsets, err
}

func (n *node) all(partition int) ([]uint64, error) {
	return n.page(partition, 0, n.h.LocalFloor(stream(partition)), 1<<30, 0)
}

func span(first, next uint64) (all []uint64) {
	for ; first < next; first++ {
		all = append(all, first)
	}
	return all
}

func (n *node) mustRead(offset, end uint64, want []uint64) {
	n.t.Helper()
	if got, err := n.page(0, offset, end, 1<<30, 0); err != nil || !slices.Equal(got, want) {
		n.t.Fatalf("from %d to %d: got %v, %v; want %v", offset, end, got, err, want)
	}
}

// pageTime is what a client takes for a page of 1 MiB.
const pageTime = 5 * time.Millisecond

// replay reads some partitions to their ends as a client of several does, in pages of 1 MiB.
func (n *node) replay(partitions ...int) {
	at, woken := make([]uint64, len(partitions)), make(chan struct{}, 1)
	wake := func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	}
	pageMessages := (1 << 20) / n.h.valueBytes
	for turn, finished := 0, false; !finished; turn++ {
		left := pageMessages
		finished = true
		for i := range partitions {
			i = (i + turn) % len(partitions)
			s := stream(partitions[i])
			end := n.h.LocalFloor(s)
			finished = finished && at[i] == end
			if len(partitions) > 1 {
				if _, err := n.Prefetch(s, at[i], wake); err != nil {
					n.t.Error(err)
					return
				}
				end = n.FetchedEnd(s, at[i], end)
			}
			if left == 0 {
				continue
			}
			got, err := n.page(partitions[i], at[i], end, left, 0)
			if err != nil || !slices.Equal(got, span(at[i], min(end, at[i]+uint64(left)))) {
				n.t.Errorf("partition %d from %d: %d messages, %v", s.Partition, at[i], len(got), err)
				return
			}
			at[i], left = at[i]+uint64(len(got)), left-len(got)
		}
		if left == pageMessages && !finished {
			<-woken
		}
		time.Sleep(pageTime * time.Duration(pageMessages-left) / time.Duration(pageMessages))
	}
}
