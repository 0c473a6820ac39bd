package remote

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/backup/objstore"
	"ayder/internal/budget"
	"ayder/test/testkit"
)

const (
	mbit    = 125_000 // bytes a second
	forever = time.Hour
)

// withBacklog adds files as the upload of a backlog makes them, with all the messages of a few partitions in each.
func (h *history) withBacklog(perFile, messages int) *history {
	for file := range int(h.TopicByID(1).Partitions()) / perFile {
		h.evict(func(p int) int {
			if p/perFile != file {
				return 0
			}
			return messages
		})
	}
	return h
}

// export reads as a merge by time does. It waits for the next message of every partition, ends the page where one of
// them is not at hand, and reads twice.
func (n *node) export(partitions int) {
	read := func(offset, end uint64) {
		for p := range partitions {
			if got, err := n.page(p, offset, end, 1<<30, 0); err != nil || !slices.Equal(got, span(offset, end)) {
				n.t.Fatalf("partition %d from %d: %v, %v", p, offset, got, err)
			}
		}
	}
	last, perPage := n.h.LocalFloor(stream(0)), uint64(max((1<<20)/n.h.valueBytes/partitions, 1))
	for offset, end := uint64(0), uint64(0); offset < last; offset = end {
		var waited atomic.Bool
		var prefetch func(p int, offset uint64)
		prefetch = func(p int, offset uint64) {
			if !waited.Load() {
				_, _ = n.Prefetch(stream(p), offset, func() { prefetch(p, offset) })
			}
		}
		for p := range partitions {
			prefetch(p, offset)
		}
		read(offset, offset+1)
		waited.Store(true)
		end = min(offset+perPage, last)
		for p := range partitions {
			end = min(end, max(n.FetchedEnd(stream(p), offset, end), offset+1))
		}
		read(offset, end)
		time.Sleep(pageTime)
	}
}

// group replays all partitions.
func (n *node) group(partitions int) {
	all := make([]int, partitions)
	for p := range all {
		all[p] = p
	}
	n.replay(all...)
}

// query reads one partition after the other.
func (n *node) query(partitions int) {
	for p := range partitions {
		n.replay(p)
	}
}

var wholeReplays = map[string]func(*node, int){"export": (*node).export, "group": (*node).group, "query": (*node).query}

func (n *node) downloaded() float64 { return float64(n.Stats().Bytes) / float64(n.h.bucket.bytes()) }

func TestReplaysFillASlowLineAndDownloadNothingTwice(t *testing.T) {
	testkit.Slow(t)
	const partitions = 32
	for name, c := range map[string]struct {
		memory                       budget.Budget
		groupKiB, partitionKiB, mbit int
	}{
		"one row group each":    {large, 4096, 4000, 20},
		"several":               {large, 512, 2000, 20},
		"a small cache":         {small, 256, 1000, 20},
		"a row group in 8 s":    {large, 1024, 1000, 1},
		"a small cache, 1 Mbit": {small, 256, 500, 1},
	} {
		h := newHistory(t, partitions, 4000, c.groupKiB<<10).withBacklog(8, c.partitionKiB/4)
		for way, replay := range wholeReplays {
			h.bucket.rate, h.bucket.freeAt = c.mbit*mbit, time.Time{}
			h.on(c.memory, func(t *testing.T, n *node) {
				began := time.Now()
				replay(n, partitions)
				share := float64(h.bucket.bytes()) / time.Since(began).Seconds() / float64(h.bucket.rate)
				t.Logf("%s, %s: %.2f of the line, %.2f of the bytes", name, way, share, n.downloaded())
				if share < 0.8 || n.downloaded() > 1.2 || (c.memory == small && n.peakBytes.Load() > cacheBytesMin) {
					t.Errorf("%s, %s: too slow, or too much: %+v", name, way, n.Stats())
				}
			})
		}
	}
}

// Each file has a small row group of every partition, and its footer is longer than the first request for it.
func TestReplaysOfManyPartitionsDownloadEachFooterOnce(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		way               string
		partitions, files int
		requestsMax       uint64
	}{
		{"export", 256, 8, 512},
		{"group", 256, 8, 512},
		{"query", 256, 8, 258 * 8},
		{"group", 1024, 16, 2048}, // these footers take more than a sixteenth of the cache
	} {
		newHistory(t, c.partitions, 1000, 256<<10).withFiles(c.files, 1).on(small, func(t *testing.T, n *node) {
			wholeReplays[c.way](n, c.partitions)
			if n.downloaded() > 1.05 || n.Stats().Requests > c.requestsMax || n.peakBytes.Load() > cacheBytesMin {
				t.Errorf("%+v: %.2f of the bytes, %+v", c, n.downloaded(), n.Stats())
			}
		})
	}
}

func TestAReadWaitsForAsLongAsBytesArrive(t *testing.T) {
	h := newHistory(t, 1, 1000, 1<<20).withFiles(1, 1000)
	h.bucket.rate = 20 << 10
	h.on(small, func(t *testing.T, n *node) {
		n.mustRead(0, 1000, span(0, 1000))
		if st := n.Stats(); st.Requests != 2 || st.Failing != "" {
			t.Errorf("%+v", st)
		}
	})
}

// The line takes 40 seconds for all that is asked for, and 4 for a window.
func TestAReadGoesBeforePrefetches(t *testing.T) {
	testkit.Slow(t)
	const partitions = 160
	h := newHistory(t, partitions, 4000, 256<<10).withBacklog(40, 60)
	h.bucket.rate = 8 * mbit
	h.on(large, func(t *testing.T, n *node) {
		for p := range partitions {
			_, _ = n.Prefetch(stream(p), 0, nil)
		}
		time.Sleep(time.Second)
		n.mu.Lock()
		last := partitions - 1
		for last > 0 && n.find(position{partition: partition{"t/x", stream(last)}}) != nil {
			last--
		}
		n.mu.Unlock()
		if _, err := n.all(last); err != nil || n.Stats().Bytes > 3*windowBytesMin {
			t.Errorf("after %d bytes: %v", n.Stats().Bytes, err)
		}
		time.Sleep(time.Minute)
		if n.downloaded() > 0.5 {
			t.Errorf("%.2f of the bytes, for a caller that has gone", n.downloaded())
		}
	})
}

func TestWhatIsWantedGoesBeforeGuessesAndTakesItsNeighboursAlong(t *testing.T) {
	h := newHistory(t, 1, 1000, 1<<20)
	h.bucket.objects["a"], h.bucket.objects["b"] = noise(), noise()
	h.on(small, func(t *testing.T, n *node) {
		var mu sync.Mutex
		var order []int64
		add := func(path string, off int64, wanted bool) *download {
			d := &download{path: path, off: off, n: 10, done: func(a answer) {
				mu.Lock()
				defer mu.Unlock()
				order = append(order, off)
				if string(a.data) != string(noise()[off:off+10]) {
					t.Errorf("at %d: %x, %v", off, a.data, a.err)
				}
			}}
			n.store.add(d, wanted)
			return d
		}
		n.store.line.requests = requestsMax
		n.store.line.byTopic["a"], n.store.line.byTopic["b"] = 1, 1
		add("a", 100, false)
		add("b", 0, false)
		add("b", 20, false)
		n.store.want(add("b", 10, false))
		n.store.line.requests--
		add("a", 200, true)
		time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		if want := []int64{0, 10, 20, 200, 100}; !slices.Equal(order, want) || n.Stats().Requests != 3 {
			t.Errorf("%v, %+v", order, n.Stats())
		}
	})
}

func TestATopicDoesNotWaitBehindAnothersDownloads(t *testing.T) {
	h := newHistory(t, 1, 1000, 1<<20)
	h.bucket.rate = mbit
	h.bucket.objects["busy/f"], h.bucket.objects["other/f"] = make([]byte, 64<<20), noise()
	h.on(small, func(t *testing.T, n *node) {
		for i := range int64(32) {
			n.store.add(&download{path: "busy/f", off: i << 21, n: 1 << 20, done: func(answer) {}}, true)
		}
		d := &download{path: "other/f", n: 10, done: func(answer) {}}
		n.store.add(d, true)
		select {
		case <-d.begun:
		default:
			t.Error("it waits in the queue")
		}
		n.Stop()
		time.Sleep(time.Hour) // for the bucket's line
	})
}

func TestARequestThatStallsIsRepeated(t *testing.T) {
	h := newHistory(t, 1, 1000, 1<<20).withFiles(1, 500)
	for name, c := range map[string]struct {
		stall func(request, sent int) time.Duration
		most  float64 // of the file's bytes, with the 64 KiB that come with the footer
	}{
		"no answer":     {stallAt(2, 0, forever), 1.15},
		"it breaks off": {stallAt(2, 64<<10, forever), 1.3},
		"all answers late": {func(request, sent int) time.Duration {
			return stallAt(request, 0, 4*time.Second)(request, sent)
		}, 1.15},
		"a slow one goes on": {func(request, sent int) time.Duration {
			return max(stallAt(2, 384<<10, repeatAfter+200*time.Millisecond)(request, sent), 100*time.Millisecond)
		}, 1.25},
	} {
		h.bucket.stall, h.bucket.ranges = c.stall, 0
		h.on(small, func(t *testing.T, n *node) {
			n.mustRead(0, 500, span(0, 500))
			time.Sleep(time.Minute)
			if st := n.Stats(); st.Requests < 3 || st.Failures > 0 || n.downloaded() > c.most {
				t.Errorf("%s: %.2f of the bytes, %+v", name, n.downloaded(), st)
			}
		})
	}
}

func stallAt(request, sent int, d time.Duration) func(int, int) time.Duration {
	return func(r, s int) time.Duration {
		if r == request && s == sent {
			return d
		}
		return 0
	}
}

func TestAPatientReadWaitsOutAShortFailure(t *testing.T) {
	for name, harm := range map[string]func(b *bucket, on bool){
		"frozen": func(b *bucket, on bool) { b.frozen = on },
		"down":   func(b *bucket, on bool) { b.err = map[bool]error{true: objstore.ErrUnavailable}[on] },
	} {
		h := threeFiles(t)
		set := func(on bool) { h.bucket.change(func() { harm(h.bucket, on) }) }
		h.on(small, func(t *testing.T, n *node) {
			failsWithin := func(least, most time.Duration) {
				t.Helper()
				began := time.Now()
				if _, err := n.all(0); err != errDown || time.Since(began) < least || time.Since(began) > most {
					t.Errorf("%s: after %v: %v", name, time.Since(began), err)
				}
			}
			n.Patient = func() bool { return true }
			set(true)
			time.AfterFunc(outageMax-silenceMax, func() { set(false) })
			n.mustRead(0, 100, span(0, 100))

			set(true)
			failsWithin(outageMax, outageMax+silenceMax+time.Second)
			failsWithin(0, 0) // this failure is no longer short

			time.Sleep(probeFor + 2*silenceMax)
			end := time.Now().Add(silenceMax + time.Second)
			n.Patient = func() bool { return time.Now().Before(end) }
			failsWithin(time.Until(end), time.Until(end)+probePause)
		})
	}
}

func TestAPatientReadDoesNotWaitForARefusal(t *testing.T) {
	h := threeFiles(t)
	h.bucket.err = objstore.ErrArchived
	h.on(small, func(t *testing.T, n *node) {
		n.Patient = func() bool { return true }
		if _, err := n.all(0); err != errStore || n.Stats().Requests != 1 {
			t.Errorf("%v, %+v", err, n.Stats())
		}
	})
}

// crowded has room for one row group, which a reader keeps in use until stop is called.
func crowded(n *node) (stop func()) {
	n.mustRead(0, 1, span(0, 1))
	n.mu.Lock()
	n.limit = n.used
	n.mu.Unlock()
	quit := make(chan struct{})
	var busy sync.WaitGroup
	busy.Go(func() {
		for n.FetchedEnd(stream(0), 0, 1) == 1 {
			_, _ = n.page(0, 0, 1, 1, 0)
			select {
			case <-quit:
				return
			case <-time.After(keptFromRead / 3):
			}
		}
	})
	return func() {
		close(quit)
		busy.Wait()
	}
}

func TestAReaderThatNeverRestsLosesItsRoom(t *testing.T) {
	threeFiles(t).on(small, func(t *testing.T, n *node) {
		defer crowded(n)()
		defer time.AfterFunc(time.Minute, n.Stop).Stop()
		n.mustRead(50, 51, span(50, 51))
	})
}

func TestAReadDoesNotWaitForRoomBehindPrefetches(t *testing.T) {
	threeFiles(t).on(small, func(t *testing.T, n *node) {
		crowded(n)()
		for offset := uint64(10); offset < 50; offset += 10 {
			_, _ = n.Prefetch(stream(0), offset, nil)
		}
		synctest.Wait()
		began := time.Now()
		n.mustRead(50, 51, span(50, 51))
		if time.Since(began) >= keptFromPrefetch {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}

func TestAPrefetchThatAReadOvertakesDownloadsNothing(t *testing.T) {
	threeFiles(t).on(small, func(t *testing.T, n *node) {
		crowded(n)()
		before := n.Stats().Requests
		for _, offset := range []uint64{50, 10} {
			_, _ = n.Prefetch(stream(0), offset, nil)
			synctest.Wait()
		}
		n.mustRead(10, 20, span(10, 20))
		time.Sleep(askedFor)
		if n.Stats().Requests != before+2 {
			t.Errorf("%d requests before, and now %+v", before, n.Stats())
		}
	})
}

// That is the share of each of 32 partitions in the smallest cache.
func TestARunWithRoomForLessThanTwoRowGroupsIsFetchedAheadFor(t *testing.T) {
	const files, each = 10, 100
	newHistory(t, 1, 1000, 1<<20).withFiles(files, each).on(small, func(t *testing.T, n *node) {
		n.limit = 2 * 180_000
		for offset := uint64(0); offset < files*each; offset += 10 {
			n.mustRead(offset, offset+10, span(offset, offset+10))
			time.Sleep(latency)
		}
		if st := n.Stats(); st.Misses > runFilesMin || st.Requests != 2*files {
			t.Errorf("%+v", st)
		}
	})
}
