package remote

import (
	"errors"
	"sync"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/internal/budget"
	"ayder/test/testkit"
)

func TestAFirstPageTakesAtMostThreeRequests(t *testing.T) {
	h := newHistory(t, 1, 1000, 256<<10).withFiles(2, 2000)
	for _, prefetch := range []bool{false, true} {
		h.on(small, func(t *testing.T, n *node) {
			if prefetch {
				_, _ = n.Prefetch(stream(0), 200, nil)
				time.Sleep(2 * latency)
			}
			got, err := n.page(0, 200, 4000, 1000, 0)
			time.Sleep(time.Second)
			if len(got) != 1000 || n.Stats().Requests > 3 {
				t.Errorf("%d messages, %v, %+v", len(got), err, n.Stats())
			}
		})
	}
}

func TestASmallFileTakesOneRequest(t *testing.T) {
	newHistory(t, 4, 100, 1000).withFiles(1, 20).on(small, func(t *testing.T, n *node) {
		n.replay(0, 1, 2, 3)
		if n.Stats().Requests != 1 {
			t.Errorf("%+v", n.Stats())
		}
	})
}

func TestFindingAFileReadsALogarithmOfTheEntries(t *testing.T) {
	testkit.Slow(t)
	const files, wanted = 100_000, 77_777
	h := newHistory(t, 1, 10, 1000)
	for range files {
		h.list(func(int) int { return 1 })
	}
	h.encode(h.paths[wanted], part(wanted, wanted+1))
	for _, q := range [][2]uint64{{wanted, 0}, {0, h.timeOf(wanted)}} {
		h.entryReads.Store(0)
		h.on(small, func(t *testing.T, n *node) {
			got, err := n.page(0, q[0], files, 1, q[1])
			if len(got) != 1 || got[0] != wanted || h.entryReads.Load() > 2*17 || n.Stats().Requests != 1 {
				t.Errorf("%v, %v after %d entries, %+v", got, err, h.entryReads.Load(), n.Stats())
			}
		})
	}
}

func TestReplaysKeepUpAndFetchNothingTwice(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		name                         string
		memory                       budget.Budget
		partitions, perFile, replays int
		groupKiB, fileMiB, totalMiB  int
	}{
		{"large", large, 1, 1, 1, 4096, 32, 64},
		{"large, 48 partitions", large, 48, 48, 1, 4096, 32, 64},
		{"small", small, 1, 1, 1, 256, 2, 48},
		{"small, from a large node", small, 1, 1, 1, 4096, 32, 64},
		{"small, 48 partitions", small, 48, 6, 1, 256, 2, 64},
		{"small, 48 partitions in each file", small, 48, 48, 1, 256, 2, 128},
		{"small, four replays", small, 4, 1, 4, 256, 2, 96},
		{"small, four replays of 48 partitions", small, 4 * 48, 8, 4, 256, 2, 96},
	} {
		h := newHistory(t, c.partitions, 4000, c.groupKiB<<10)
		for file := range c.totalMiB / c.fileMiB {
			h.evict(func(p int) int {
				if p/c.perFile != file%(c.partitions/c.perFile) {
					return 0
				}
				return c.fileMiB << 20 / h.valueBytes / c.perFile
			})
		}
		h.on(c.memory, func(t *testing.T, n *node) {
			began := time.Now()
			var replays sync.WaitGroup
			for i := range c.replays {
				var partitions []int
				for p := i; p < c.partitions; p += c.replays {
					partitions = append(partitions, p)
				}
				replays.Go(func() { n.replay(partitions...) })
			}
			replays.Wait()
			total, st := float64(c.totalMiB<<20), n.Stats()
			rate, fetched := total/1e6/time.Since(began).Seconds(), float64(st.Bytes)/total
			t.Logf("%s: %.0f MB/s, %.2f of the bytes, %d requests, %d entries, %d KiB", c.name, rate, fetched,
				st.Requests, h.entryReads.Load(), n.peakBytes.Load()>>10)
			if rate < 40 || fetched > 1.1 || (c.memory == small && n.peakBytes.Load() > cacheBytesMin) {
				t.Errorf("%s: too slow, or too much", c.name)
			}
		})
	}
}

func TestManyReadersStayWithinTheBudgetAndAnIdleServerGivesItBack(t *testing.T) {
	testkit.Slow(t)
	for _, groupBytes := range []int{256 << 10, 4 << 20} {
		h := newHistory(t, 1, 4000, groupBytes).withFiles(2, 8000)
		h.on(small, func(t *testing.T, n *node) {
			began := time.Now()
			var readers sync.WaitGroup
			for i := range uint64(300) {
				readers.Go(func() {
					for offset, end := i*7%300*53, i*7%300*53+50; offset < end; time.Sleep(pageTime) {
						got, err := n.page(0, offset, end, 10, 0)
						if err != nil && (!errors.Is(err, problem.TierUnavailable) || time.Since(began) > time.Minute) {
							t.Error(err)
							return
						}
						offset += uint64(len(got))
					}
				})
			}
			readers.Wait()
			t.Logf("groups of %d: %v, %d KiB, %+v", groupBytes, time.Since(began), n.peakBytes.Load()>>10, n.Stats())
			if n.peakBytes.Load() > cacheBytesMin {
				t.Errorf("the cache has held %d bytes", n.peakBytes.Load())
			}
			time.Sleep(idleMax + 2*sweepPeriod)
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.MemoryBytes() != 0 || n.sweeper != nil {
				t.Errorf("it holds %d bytes; it still has a timer: %v", n.MemoryBytes(), n.sweeper != nil)
			}
		})
	}
}

// Each page takes a few messages of every partition, and reads twice, as a merge by time does. Without pieces, over
// 60 partitions would be downloaded again for each of the 250 pages.
func TestAMergeDownloadsARowGroupOnceForEachPiece(t *testing.T) {
	testkit.Slow(t)
	const each, perPage = 500, 2 // two row groups
	for partitions, most := range map[int]float64{24: 1.1, 64: 4, 128: 8} {
		h := newHistory(t, partitions, 1000, 256<<10)
		for file := range partitions / 8 {
			h.evict(func(p int) int {
				if p/8 != file {
					return 0
				}
				return each
			})
		}
		h.on(small, func(t *testing.T, n *node) {
			for offset := uint64(0); offset < each; offset += perPage {
				for _, limit := range []int{perPage + 1, perPage} {
					for p := range partitions {
						got, err := n.page(p, offset, each, limit, 0)
						if err != nil || len(got) < perPage || got[0] != offset {
							t.Fatalf("partition %d from %d: %v, %v", p, offset, got, err)
						}
					}
				}
				time.Sleep(pageTime)
			}
			fetched := float64(n.Stats().Bytes) / float64(h.valueBytes*each*partitions)
			t.Logf("%d partitions: %.1f of the bytes, %d KiB", partitions, fetched, n.peakBytes.Load()>>10)
			if fetched > most || n.peakBytes.Load() > cacheBytesMin {
				t.Errorf("%d partitions: too much", partitions)
			}
			time.Sleep(idleMax + 2*sweepPeriod)
			if n.MemoryBytes() != 0 {
				t.Errorf("%d bytes are left", n.MemoryBytes())
			}
		})
	}
}
