package aoftest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
)

const ms = time.Millisecond

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// together starts the calls at one moment, in their order, and returns how long each took.
func together(t *testing.T, calls ...func() error) []time.Duration {
	t.Helper()
	var all sync.WaitGroup
	began, took := time.Now(), make([]time.Duration, len(calls))
	for i, call := range calls {
		all.Go(func() {
			must(t, call())
			took[i] = time.Since(began)
		})
		synctest.Wait()
	}
	all.Wait()
	return took
}

func writeOf(f aof.File, p []byte, block int64) func() error {
	return func() error {
		_, err := f.WriteAt(p, block*aof.BlockBytes)
		return err
	}
}

func readOf(f aof.File, off, size int64) func() error {
	return func() error {
		_, err := f.ReadAt(make([]byte, size), off)
		return err
	}
}

func TestWritesSyncsAndColdReadsShareTheLimits(t *testing.T) {
	const blockPerMs = 1000 * aof.BlockBytes
	for speed, want := range map[Speed][]time.Duration{
		{}:                          {0, 0, 0, 0},
		{Latency: 8 * ms}:           {8 * ms, 8 * ms, 8 * ms, 8 * ms},
		{Latency: 8 * ms, Depth: 1}: {8 * ms, 16 * ms, 24 * ms, 32 * ms},
		{Latency: 8 * ms, Depth: 3}: {8 * ms, 8 * ms, 8 * ms, 16 * ms},

		{Latency: 8 * ms, OperationsPerSecond: 500}:             {8 * ms, 10 * ms, 12 * ms, 14 * ms},
		{Latency: 8 * ms, OperationsPerSecond: 500, Depth: 2}:   {8 * ms, 10 * ms, 16 * ms, 18 * ms},
		{Latency: 8 * ms, BytesPerSecond: blockPerMs}:           {9 * ms, 11 * ms, 14 * ms, 14 * ms},
		{Latency: 8 * ms, BytesPerSecond: blockPerMs, Depth: 1}: {9 * ms, 19 * ms, 30 * ms, 38 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := NewMemFS(1)
			log, other := named(t, m, "/d/log", 8), mustOpen(t, m, "/d/other", aof.Create)
			m.SetSpeed(speed)
			for round := range int64(2) { // an idle disk has saved nothing up, and owes nothing
				must(t, writeOf(other, blocks(t, 3, 'x'), 0)())
				before := m.Traffic()
				took := together(t, writeOf(log, blocks(t, 1, 'x'), 7), readOf(log, round*2*pageBytes, 2*pageBytes),
					other.Sync, func() error { return m.SyncDir("/d") })
				if n := m.Traffic().Sub(before).Operations; !slices.Equal(took, want) || n != 4 {
					t.Errorf("%+v: %d operations took %v, want %v", speed, n, took, want)
				}
				time.Sleep(time.Minute)
			}
		})
	}
}

func TestPeakInFlightCountsThoseThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemFS(1)
		f, p := named(t, m, "/d/a", 4), blocks(t, 1, 'x')
		m.SetSpeed(Speed{Latency: ms, Depth: 1})
		together(t, writeOf(f, p, 0), writeOf(f, p, 1), f.Sync)
		if first, second := m.PeakInFlight(), m.PeakInFlight(); first != 3 || second != 0 {
			t.Errorf("%d, and then %d", first, second)
		}
		var s Submitter
		s.Start(func(uint64, int, error) {})
		s.Write(0, f, p, 0)
		s.Write(1, f, p, aof.BlockBytes)
		s.CompleteAll()
		if peak := m.PeakInFlight(); peak != 2 {
			t.Errorf("%d of a Submitter", peak)
		}
	})
}

func TestOnlyReadsThatMissTheCacheReachTheDisk(t *testing.T) {
	m := NewMemFS(1)
	log, f := named(t, m, "/d/a", 4), mustOpen(t, m, "/d/a", aof.Extend)
	for _, step := range []struct {
		after string
		do    func()
		pages int64
	}{
		{"a direct write", func() {}, 4},
		{"a read", func() {}, 0},
		{"a durable write", func() { must(t, writeOf(log, blocks(t, 1, 'x'), 1)()) }, 1},
		{"dropping a part", func() { f.DropCache(2*pageBytes + 1) }, 2},
		{"dropping the file", func() { f.DropCache(0) }, 4},
		{"dropping all", m.DropCaches, 4},
		{"a buffered write", func() {
			m.DropCaches()
			must(t, writeOf(f, blocks(t, 1, 'x'), 3)())
		}, 3},
		{"a prefetch", func() {
			m.DropCaches()
			m.Prefetch("/d/a", 0, 3*pageBytes)
		}, 1},
		{"a kill", m.Kill, 0},
		{"a power cut", m.Crash, 4},
	} {
		step.do()
		before := m.Traffic()
		_, err := aof.ReadFile(m, "/d/a")
		must(t, err)
		got := m.Traffic().Sub(before)
		if got.ColdReadBytes != step.pages*pageBytes || got.ColdReads != int(min(step.pages, 1)) {
			t.Errorf("after %s: %+v", step.after, got)
		}
	}
}

func TestWhatIsWrittenBackIsNotPaidForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemFS(1)
		m.SetSpeed(Speed{Latency: ms, BytesPerSecond: aof.BlockBytes})
		buffered, direct := mustOpen(t, m, "/d/a", aof.Create), mustOpen(t, m, "/d/b", aof.CreateBlocks)
		var took []time.Duration
		for _, call := range []func() error{
			writeOf(buffered, blocks(t, 2, 'x'), 0), buffered.WriteBack, buffered.WriteBack, buffered.Sync,
			writeOf(direct, blocks(t, 2, 'x'), 0), direct.Sync,
		} {
			took = append(took, together(t, call)...)
		}
		if want := []time.Duration{0, 2001 * ms, 0, ms, 2001 * ms, ms}; !slices.Equal(took, want) {
			t.Errorf("%v, want %v", took, want)
		}
	})
}

// submitted gives three writes to the log's submitter at one moment, and cuts the power after some time. It returns
// the writes that had ended well by then, in the order of their ends, and how many sectors of each are on the disk.
func submitted(t *testing.T, seed uint64, cutAfter time.Duration) (ended []uint64, kept [3]int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := NewMemFS(seed)
		f := named(t, m, "/d/a", len(kept))
		m.SetSpeed(Speed{Latency: ms, Jitter: 2 * ms})
		loop := make(chan func(), len(kept))
		pool := aof.NewPoolSubmitter(func(f func()) { loop <- f })
		defer pool.Close()
		pool.Start(func(token uint64, _ int, err error) {
			if !errors.Is(err, ErrCrashed) {
				must(t, err)
				ended = append(ended, token)
			}
		})
		for i := range kept {
			pool.Write(uint64(i), f, blocks(t, 1, byte('a'+i)), int64(i)*aof.BlockBytes)
			synctest.Wait()
		}
		time.Sleep(cutAfter)
		m.Crash()
		for i := range kept {
			(<-loop)()
			kept[i], _ = sectors(t, m, "/d/a", byte('a'+i))
		}
	})
	return ended, kept
}

func TestSubmittedWritesEndInAnyOrderThatTheSeedChooses(t *testing.T) {
	orders := map[string]bool{}
	for seed := range uint64(40) {
		ended, _ := submitted(t, seed, 3*ms)
		if again, _ := submitted(t, seed, 3*ms); len(ended) != 3 || !slices.Equal(ended, again) {
			t.Errorf("seed %d: %v, and then %v", seed, ended, again)
		}
		orders[fmt.Sprint(ended)] = true
	}
	if len(orders) != 6 {
		t.Errorf("orders seen: %v", orders)
	}
}

func TestAPowerCutLeavesHolesAmongWritesInFlight(t *testing.T) {
	const whole = aof.BlockBytes / SectorBytes
	var holeBeforeEnded, torn bool
	for seed := range uint64(40) {
		ended, kept := submitted(t, seed, 2*ms)
		for _, i := range ended {
			if kept[i] != whole {
				t.Errorf("seed %d: write %d has ended, and %d sectors are left of it", seed, i, kept[i])
			}
			holeBeforeEnded = holeBeforeEnded || slices.Contains(kept[:i], 0)
		}
		torn = torn || slices.ContainsFunc(kept[:], func(n int) bool { return 0 < n && n < whole })
	}
	if !holeBeforeEnded || !torn {
		t.Errorf("a hole before a write that has ended: %v; a part of a write: %v", holeBeforeEnded, torn)
	}
}

func TestAPowerCutEmptiesTheQueueAndFailsWhatWasInIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemFS(1)
		f := named(t, m, "/d/a", 1)
		m.SetSpeed(Speed{Latency: time.Second, Depth: 1})
		var old sync.WaitGroup
		for i, call := range []func() error{f.Sync, readOf(f, 0, 1), func() error { return m.SyncDir("/d") }} {
			old.Go(func() {
				if err := call(); !errors.Is(err, ErrCrashed) {
					t.Errorf("call %d: %v", i, err)
				}
			})
		}
		synctest.Wait()
		m.Crash()
		m.PeakInFlight()
		if took := together(t, func() error { return m.SyncDir("/d") }); took[0] != time.Second {
			t.Errorf("the next boot waits %v", took)
		}
		old.Wait()
		if peak := m.PeakInFlight(); peak != 1 {
			t.Errorf("%d in flight", peak)
		}
	})
}
