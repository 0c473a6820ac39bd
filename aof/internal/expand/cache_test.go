package expand

import (
	"bytes"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

const sectionBytes = 64 << 10

func valueOf(n int) []byte {
	return bytes.Repeat([]byte{byte(n)}, sectionBytes-record.RecordHeaderBytes)
}

func section(n int) record.Section {
	c, _ := recordbatch.Compress(recordbatch.Snappy, 1, func(int) *record.Record {
		return &record.Record{Value: valueOf(n)}
	})
	return record.Section{
		Type: record.SectionRecords, Flags: record.FlagSectionCompressed, Base: uint64(n), Count: 1,
		Body: c.AppendTo(nil),
	}
}

// visit checks a section after meanwhile has run.
func visit(t *testing.T, c *Cache, n int, effort Effort, meanwhile func()) error {
	_, err := c.Visit(section(n), Want{Effort: effort}, func(sec record.Section) bool {
		meanwhile()
		if !bytes.HasSuffix(sec.Body, valueOf(n)) {
			t.Errorf("section %d has other bytes", n)
		}
		return true
	})
	return err
}

func TestReadersShareOneExpansion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(1 << 20)
		c.turns <- struct{}{}
		var readers sync.WaitGroup
		for range 50 {
			readers.Go(func() { _ = visit(t, c, 1, Wait, func() {}) })
		}
		synctest.Wait()
		if err := visit(t, c, 1, NoWait, func() {}); err != ErrAbsent {
			t.Error("a loop gets", err)
		}
		<-c.turns
		readers.Wait()
		if err := visit(t, c, 1, LookOnly, func() {}); err != nil || c.Stats().ExpandedBytes != sectionBytes {
			t.Error(c.Stats(), err)
		}
		time.Sleep(3 * sweepEvery)
		if err := visit(t, c, 1, LookOnly, func() {}); err != ErrAbsent || c.Stats().Bytes != 0 {
			t.Error("an idle cache has", c.Stats(), err)
		}
	})
}

func TestASectionOutlivesItsEviction(t *testing.T) {
	const limit = 8 * sectionBytes
	c := NewCache(limit)
	_ = visit(t, c, 0, Wait, func() {
		c.Clear()
		for n := 1; n < 30; n++ {
			if err := visit(t, c, n, NoWait, func() {}); err != nil || c.Stats().Bytes > limit {
				t.Error(c.Stats(), err)
			}
		}
	})
	if err := visit(t, c, 0, LookOnly, func() {}); err != ErrAbsent {
		t.Error("it was not evicted:", err)
	}
}

func TestAFailureIsNotKept(t *testing.T) {
	c, bad := NewCache(1<<20), section(1)
	bad.Body[4] = byte(recordbatch.Gzip)
	if _, err := c.Visit(bad, Want{Effort: Wait}, nil); !errors.Is(err, record.ErrMalformed) {
		t.Error(err)
	}
	if err := visit(t, c, 1, Wait, func() {}); err != nil {
		t.Error(err)
	}
}
