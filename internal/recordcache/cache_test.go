package recordcache

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/internal/record"
	"ayder/test/testkit"
)

var stream = record.Stream{Partition: 7}

// coldLog has endless sections of so many records, none of which is in memory.
type coldLog struct {
	perSection uint64
	size       func(offset uint64) int
	reads      atomic.Int64
}

var errCold = errors.New("cold")

func (l *coldLog) value(offset uint64) []byte {
	size := l.size(offset)
	return bytes.Repeat(fmt.Append(nil, offset, "."), size)[:size]
}

func (l *coldLog) Read(s record.Stream, offset, _ uint64, block bool, visit func(record.Section) bool) (uint64, error) {
	if !block {
		return offset, errCold
	}
	l.reads.Add(1)
	sec := record.Section{Type: record.SectionRecords, Stream: s, Count: uint32(l.perSection), FrameMs: 99}
	sec.Base = offset - offset%l.perSection
	for i := range l.perSection {
		sec.Body = (&record.Record{TimeMs: sec.Base + i, Value: l.value(sec.Base + i)}).AppendTo(sec.Body)
	}
	visit(sec)
	return sec.Base + l.perSection, nil
}

func logOf(perSection uint64, size int) *coldLog {
	return &coldLog{perSection: perSection, size: func(uint64) int { return size }}
}

func newCache(t *testing.T, limit int64) *Cache {
	c := &Cache{Limit: func() int64 { return limit }}
	t.Cleanup(c.Close)
	return c
}

// read checks a value, and reports whether it was cached.
func read(t *testing.T, c *Cache, l *coldLog, offset uint64) (cached bool) {
	var got []byte
	values := c.Values(func(value []byte) { got = bytes.Clone(value) })
	if cached = values.Read(l, stream, offset, false) == nil; !cached {
		testkit.Must(t, values.Read(l, stream, offset, true))
	}
	if !bytes.Equal(got, l.value(offset)) {
		t.Errorf("offset %d has %.40q", offset, got)
	}
	return cached
}

func TestASectionIsReadOnceForAllItsRecords(t *testing.T) {
	c, l := newCache(t, 1<<20), logOf(100, 50)
	for _, offset := range []uint64{42, 0, 99, 42} {
		_, err := c.Over(l).Read(stream, offset, offset+1, true, func(sec record.Section) bool {
			it := sec.Records()
			it.Skip(int(offset - sec.Base))
			if m, _ := it.Next(); m.TimeMs != offset || sec.FrameMs != 99 || !bytes.Equal(m.Value, l.value(offset)) {
				t.Errorf("offset %d: %+v", offset, m)
			}
			return false
		})
		testkit.Must(t, err)
	}
	if l.reads.Load() != 1 || c.Stats().Hits != 3 {
		t.Error(l.reads.Load(), c.Stats())
	}
}

func TestAFullCacheTakesLittleOfALargeSection(t *testing.T) {
	const perSection = 1000
	c, l := newCache(t, 2<<20), logOf(perSection, 100)
	for section := range uint64(40) {
		read(t, c, l, section*perSection)
	}
	const wanted = 100*perSection + 500
	read(t, c, l, wanted)
	if !read(t, c, l, wanted) || !read(t, c, l, wanted+50) || read(t, c, l, wanted+100) || read(t, c, l, wanted-1) {
		t.Error("it has other records than those that follow closely")
	}
}

func TestAScanPushesOutNoPopularValue(t *testing.T) {
	testkit.Slow(t)
	const limit, popular = 1 << 20, 500
	c, l := newCache(t, limit), logOf(25, 100)
	misses := 0
	for i := range uint64(20 * popular) {
		if !read(t, c, l, i%popular*25) {
			misses++
		}
		read(t, c, l, 1e6+i*25)
		if held := c.Stats().Bytes; held > limit+2*chunkBytes {
			t.Fatal("it holds", held)
		}
	}
	if misses > 2*popular {
		t.Error(misses, "misses")
	}
}

func TestValuesOfAnySizeStayRightUnderEviction(t *testing.T) {
	const limit = 2 << 20
	sizes := []int{0, 1, 127, 128, 3000, ownChunkBytes - 12, ownChunkBytes, chunkBytes, 100 << 10, limit / 4}
	c, l := newCache(t, limit), logOf(3, 0)
	l.size = func(offset uint64) int { return sizes[offset%uint64(len(sizes))] }
	var readers sync.WaitGroup
	for range 3 {
		random := testkit.Random(t)
		readers.Go(func() {
			for range 100 {
				read(t, c, l, uint64(random.IntN(1+random.IntN(400))))
			}
		})
	}
	readers.Wait()
	if s := c.Stats(); s.Hits == 0 || s.Bytes > limit+limit/trialDivisor {
		t.Error(s)
	}
}

func TestTheCacheGivesMemoryBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit atomic.Int64
		limit.Store(4 << 20)
		c, l := &Cache{Limit: limit.Load}, logOf(100, 100)
		for offset := range uint64(20_000) {
			read(t, c, l, offset)
		}
		limit.Store(1 << 20)
		time.Sleep(2 * checkEvery)
		if held := c.Stats().Bytes; held == 0 || held > 1<<20 {
			t.Error("under a lower limit it holds", held)
		}
		time.Sleep(idleAfter + time.Second)
		if held := c.Stats().Bytes; held != 0 {
			t.Error("an idle cache holds", held)
		}
	})
}

func TestTheCountCoversTheHeap(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const limit = 4 << 20
	before := heap()
	c, l := newCache(t, limit), logOf(500, 1) // whose index takes the most
	for section := range uint64(1500) {
		read(t, c, l, section*500)
	}
	if held := heap() - before; held < limit/2 || held > limit+limit/4 {
		t.Errorf("it counts %d bytes, and holds %d", c.Stats().Bytes, held)
	}
}
