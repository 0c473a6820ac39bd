package remote

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/tier/parquetfile"
)

const dressedMessages = 2000

// dressedHistory has a file of eight row groups. Keys take a tenth of it, values a half, and headers the rest.
func dressedHistory(t *testing.T) *history {
	h := newHistory(t, 1, 1000, 512<<10)
	h.dress = func(m *record.Record) {
		noise := m.Value
		m.HasKey, m.Key = true, noise[:100]
		m.Value = fmt.Appendf(nil, `"%x"`, noise[100:600])
		m.Headers = record.AppendHeader(nil, []byte("h"), noise[600:])
	}
	return h.withFiles(1, dressedMessages)
}

// scan reads all of a dressedHistory, and checks that each message has the parts that are not omitted.
func (n *node) scan(omit record.Omit) error {
	q := broker.RemoteRead{Stream: stream(0), End: dressedMessages, Aside: func(wait func()) { wait() }}
	q.Need.Omit = omit
	next := uint64(0)
	err := n.Read(q, func(sec record.Section) bool {
		var m record.Record
		for it := sec.Records(); it.Read(&m); next++ {
			want := n.h.message(0, next)
			has := func(got, want []byte, until record.Omit) bool { return omit >= until || bytes.Equal(got, want) }
			if m.TimeMs != want.TimeMs || !has(m.Key, want.Key, record.OmitKeys) ||
				!has(m.Value, want.Value, record.OmitValues) || !has(m.Headers, want.Headers, record.OmitHeaders) {
				n.t.Errorf("omitting %d, the message at offset %d lacks a part", omit, next)
				return false
			}
		}
		return true
	})
	if err == nil && next != dressedMessages {
		err = fmt.Errorf("it ends at offset %d", next)
	}
	return err
}

// fetchedShare is of all files' bytes, without the first request for a footer, once nothing more is fetched.
func (n *node) fetchedShare() float64 {
	time.Sleep(time.Second)
	return float64(n.Stats().Bytes-parquetfile.TailBytes) / float64(n.h.bucket.bytes())
}

func TestOnlyTheNeededColumnsAreFetched(t *testing.T) {
	h := dressedHistory(t)
	for omit, most := range []float64{1, 0.62, 0.11, 0.001} {
		h.on(large, func(t *testing.T, n *node) {
			testkit.Must(t, n.scan(record.Omit(omit)))
			if share := n.fetchedShare(); share > most || n.Stats().Requests > 1+8 {
				t.Errorf("omitting %d: %.3f of the bytes, %+v", omit, share, n.Stats())
			}
		})
	}
}

func TestARowGroupServesOnlyReadersThatNeedNoMore(t *testing.T) {
	h := dressedHistory(t)
	all := []record.Omit{record.OmitKeys, record.OmitValues, record.OmitHeaders, record.OmitNothing}
	h.on(large, func(t *testing.T, n *node) {
		for _, omit := range all {
			testkit.Must(t, n.scan(omit))
		}
		before := n.Stats()
		for _, omit := range all {
			testkit.Must(t, n.scan(omit))
		}
		if after := n.Stats(); after.Requests != before.Requests || after.CacheBytes > 4<<20 {
			t.Errorf("first %+v, then %+v", before, after)
		}
	})
	for _, apart := range []time.Duration{0, latency / 3} {
		h.on(small, func(t *testing.T, n *node) {
			var readers sync.WaitGroup
			for _, omit := range slices.Concat(all, all) {
				readers.Go(func() {
					if err := n.scan(omit); err != nil {
						t.Error(err)
					}
				})
				time.Sleep(apart)
			}
			readers.Wait()
			time.Sleep(idleMax + 2*sweepPeriod)
			if n.MemoryBytes() != 0 {
				t.Errorf("%d bytes are left", n.MemoryBytes())
			}
		})
	}
}

func TestAPrefixIsNotReadyForOtherReaders(t *testing.T) {
	dressedHistory(t).on(large, func(t *testing.T, n *node) {
		testkit.Must(t, n.scan(record.OmitHeaders))
		ready, err := n.Prefetch(stream(0), 0, nil)
		if end := n.FetchedEnd(stream(0), 0, dressedMessages); ready || err != nil || end != 0 {
			t.Errorf("ready: %v, %v; fetched to %d", ready, err, end)
		}
	})
}

func TestDamageInAPrefixIsFound(t *testing.T) {
	h := dressedHistory(t)
	h.bucket.objects[h.paths[0]][10] ^= 1
	for omit := range record.OmitKeys + 1 {
		h.on(large, func(t *testing.T, n *node) {
			if err := n.scan(omit); !errors.Is(err, problem.Damaged) || len(n.Stats().Damaged) != 1 {
				t.Errorf("omitting %d: %v, %+v", omit, err, n.Stats())
			}
		})
	}
}

func TestNothingIsFetchedAheadBeyondARange(t *testing.T) {
	const end = 2100
	h := newHistory(t, 1, 1000, 256<<10).withFiles(4, 2000)
	for _, need := range []eval.Need{{EndOffset: end}, {UntilMs: h.timeOf(end)}} {
		h.on(large, func(t *testing.T, n *node) {
			n.Need = need
			got, err := n.page(0, 0, 8000, end, 0)
			if share := n.fetchedShare(); len(got) != end || share > 0.3 {
				t.Errorf("%+v: %d messages, %v, %.2f of the bytes", need, len(got), err, share)
			}
		})
	}
}

// The one late message must be found, and nothing else be fetched. Without the oldest time in the entries, that takes
// every footer.
func TestASearchPassesOverLaterRowGroupsAndFiles(t *testing.T) {
	const files, each = 100, 8
	const late = 90*each + 5
	for old, most := range map[bool]uint64{false: 2, true: files + 1} {
		h := newHistory(t, 1, 10_000, 20<<10)
		h.oldEntries = old
		h.timeOf = func(offset uint64) uint64 {
			if offset == late {
				return 1
			}
			return 1000 + offset
		}
		h.withFiles(files, each).on(large, func(t *testing.T, n *node) {
			q := broker.RemoteRead{Stream: stream(0), End: files * each, Aside: func(wait func()) { wait() }}
			q.UntilMs, q.Need.UntilMs = 2, 2
			var got []uint64
			gaps, began := 0, time.Now()
			err := n.Read(q, func(sec record.Section) bool {
				got = append(got, span(sec.Base, sec.Base+uint64(sec.Count))...)
				if eval.IsGap(&sec) {
					gaps++
				}
				return true
			})
			took := time.Since(began)
			if err != nil || !slices.Equal(got, span(late-1, late+1)) || n.Stats().Requests > most {
				t.Errorf("old entries %v: %v, %v, %+v", old, got, err, n.Stats())
			}
			if took > 10*latency || (old && gaps < files) {
				t.Errorf("old entries %v: %v, with %d chances to give up", old, took, gaps)
			}
		})
	}
}
