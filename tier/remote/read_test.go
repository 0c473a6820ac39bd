package remote

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// threeFiles has 300 messages. Each file has ten row groups, and is larger than the request for its footer.
func threeFiles(t *testing.T) *history { return newHistory(t, 1, 1000, 11_000).withFiles(3, 100) }

func TestAReadGetsExactlyItsOffsets(t *testing.T) {
	h := newHistory(t, 3, 1000, 70_000)
	for file := range 9 {
		h.evict(func(partition int) int { return (file + partition) % 3 * 50 })
	}
	h.on(small, func(t *testing.T, n *node) {
		random := testkit.Random(t)
		for range 100 {
			p, offset := random.IntN(3), random.Uint64N(450)
			end := offset + random.Uint64N(451-offset)
			if got, err := n.page(p, offset, end, 450, 0); err != nil || !slices.Equal(got, span(offset, end)) {
				t.Fatalf("partition %d from %d to %d: %v, %v", p, offset, end, got, err)
			}
		}
	})
}

func TestDeletedMessagesAndGapsAreSkipped(t *testing.T) {
	h := threeFiles(t)
	h.floor.Store(15)
	h.gaps = map[record.Stream][]engine.Gap{
		stream(0): {{First: 42, Next: 47}, {First: 100, Next: 200}}, engine.ManifestStream(1): {{First: 1, Next: 2}},
	}
	h.on(small, func(_ *testing.T, n *node) {
		n.mustRead(0, 300, slices.Concat(span(15, 42), span(47, 100), span(200, 300)))
		h.deleted.Store(true)
		n.mustRead(0, 300, nil)
	})
}

func TestWhatIsLackingIsDamageUntilItIsDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(*history)
		text string
	}{
		"no file":    {func(h *history) { delete(h.bucket.objects, h.paths[1]) }, "offsets 100 to 199 of partition 0"},
		"few rows":   {func(h *history) { h.encode(h.paths[1], part(150, 200)) }, "offsets 100 to 149 of partition 0"},
		"other file": {func(h *history) { h.bucket.objects[h.paths[1]] = h.bucket.objects[h.paths[0]] }, "written as"},
		"one byte":   {func(h *history) { h.bucket.objects[h.paths[1]][100]++ }, "offsets 100 to 109 of partition 0"},
		"no entry": {func(h *history) {
			h.gaps = map[record.Stream][]engine.Gap{engine.ManifestStream(1): {{First: 1, Next: 2}}}
		}, "no file of t/x is listed"},
	} {
		h := threeFiles(t)
		c.harm(h)
		h.on(small, func(t *testing.T, n *node) {
			got, err := n.all(0)
			named := errors.Is(err, problem.Damaged) && strings.Contains(err.Error(), c.text)
			if !slices.Equal(got, span(0, 100)) || !named {
				t.Fatalf("%s: %d messages, %v", name, len(got), err)
			}
			if _, err := n.page(0, 0, 300, 1, h.timeOf(105)); !errors.Is(err, problem.Damaged) {
				t.Errorf("%s: a seek: %v", name, err)
			}
			if listed := n.Stats().Damaged; name != "no entry" && (len(listed) != 1 || listed[0].First != 100) {
				t.Errorf("%s: %+v", name, listed)
			}
			h.floor.Store(200)
			n.mustRead(0, 300, span(200, 300))
			if listed := n.Stats().Damaged; len(listed) != 0 {
				t.Errorf("%s: still %+v", name, listed)
			}
		})
	}
}

// deletedAndHeld is a state in which a pipeline needs the messages below the floor.
type deletedAndHeld struct {
	State
	floor uint64
}

func (d deletedAndHeld) FloorOf(s record.Stream) (uint64, bool) {
	if s == stream(0) {
		return d.floor, true
	}
	return d.State.FloorOf(s)
}

func TestAReplayPassesDeletedMessagesWhoseEntryIsLost(t *testing.T) {
	h := threeFiles(t)
	h.gaps = map[record.Stream][]engine.Gap{engine.ManifestStream(1): {{First: 1, Next: 2}}}
	h.on(small, func(_ *testing.T, n *node) {
		n.entries.engine = deletedAndHeld{h, 200}
		n.mustRead(0, 300, slices.Concat(span(0, 100), span(200, 300)))
	})
}

func TestAFileThatIsPutBackIsNoLongerDamaged(t *testing.T) {
	h := threeFiles(t)
	delete(h.bucket.objects, h.paths[0])
	h.on(small, func(t *testing.T, n *node) {
		done := make(chan struct{})
		if ready, err := n.Prefetch(stream(0), 0, func() { close(done) }); ready || err != nil {
			t.Fatal(ready, err)
		}
		<-done
		if _, err := n.Prefetch(stream(0), 0, nil); !errors.Is(err, problem.Damaged) {
			t.Fatalf("its caller would spin: %v", err)
		}
		h.encode(h.paths[0], part(0, 100))
		time.Sleep(failedFor)
		_, _ = n.Prefetch(stream(0), 0, nil)
		time.Sleep(3 * latency)
		if ready, err := n.Prefetch(stream(0), 0, nil); !ready || len(n.Stats().Damaged) > 0 {
			t.Error(ready, err, n.Stats())
		}
	})
}

func TestAStoreThatCannotBeReadIsNoDamage(t *testing.T) {
	for name, harm := range map[string]func(*bucket){
		"empty":    func(b *bucket) { clear(b.objects) },
		"down":     func(b *bucket) { b.err = objstore.ErrUnavailable },
		"archived": func(b *bucket) { b.err = objstore.ErrArchived },
		"refusing": func(b *bucket) { b.err = errors.New("access denied") },
	} {
		h := threeFiles(t)
		harm(h.bucket)
		h.on(small, func(t *testing.T, n *node) {
			_, err := n.all(0)
			want := errStore
			if name == "down" {
				want = errDown
			}
			if st := n.Stats(); err != want || st.Failing == "" || st.LastError == "" || len(st.Damaged) > 0 {
				t.Errorf("%s: %v, %+v", name, err, st)
			}
			h.encode(h.paths[0], part(0, 100))
			h.bucket.change(func() { h.bucket.err = nil })
			time.Sleep(2 * probePause)
			n.mustRead(0, 1, span(0, 1))
			if n.Stats().Failing != "" {
				t.Errorf("%s: still %+v", name, n.Stats())
			}
		})
	}
}

// Nothing tells that from a store that is another one, where the advice for a lost file would destroy the topic.
func TestATopicsOnlyFileIsNotTakenForLost(t *testing.T) {
	h := newHistory(t, 1, 100, 1000).withFiles(1, 10)
	delete(h.bucket.objects, h.paths[0])
	h.on(small, func(t *testing.T, n *node) {
		if _, err := n.all(0); err != errStore || !strings.Contains(n.Stats().Failing, "no files in t/x") {
			t.Errorf("%v, %+v", err, n.Stats())
		}
	})
}

func TestAnyFlippedByteGivesAnErrorOrTheRightMessages(t *testing.T) {
	testkit.Slow(t)
	// All bytes of a file that comes with its footer, and a sample of one that does not.
	for step, h := range map[int]*history{1: newHistory(t, 1, 10, 200).withFiles(1, 10), 211: threeFiles(t)} {
		data, failed := h.bucket.objects[h.paths[0]], 0
		for i := 0; i < len(data); i += step {
			data[i] ^= 1 << (i % 8)
			h.on(small, func(t *testing.T, n *node) {
				got, err := n.all(0)
				if errors.Is(err, problem.Damaged) {
					failed++
				} else if err != nil || !slices.Equal(got, span(0, h.LocalFloor(stream(0)))) {
					t.Fatalf("byte %d: %d messages, %v", i, len(got), err)
				}
			})
			data[i] ^= 1 << (i % 8)
		}
		if failed < len(data)/step-4 { // nothing reads the first four
			t.Errorf("only %d of %d were noticed", failed, len(data)/step)
		}
	}
}

func TestAFileIsRewrittenUnderAReader(t *testing.T) {
	h := threeFiles(t)
	h.on(small, func(t *testing.T, n *node) {
		n.mustRead(0, 1, span(0, 1))
		h.floor.Store(25)
		h.encode(h.paths[0], part(25, 100))
		n.mustRead(50, 100, span(50, 100))
		n.mustRead(0, 100, span(25, 100))
		if st := n.Stats(); st.DamagedReads > 0 {
			t.Errorf("%+v", st)
		}
	})
}

// The reads wait in line with the old footer. So the first one's second attempt meets the third one's first.
func TestAFileIsRewrittenUnderReadersThatWaitForRoom(t *testing.T) {
	h := threeFiles(t)
	h.on(small, func(t *testing.T, n *node) {
		n.limit = 1 // one row group at a time
		n.mustRead(0, 1, span(0, 1))
		h.floor.Store(25)
		h.encode(h.paths[0], part(25, 100))
		var readers sync.WaitGroup
		for _, offset := range []uint64{50, 70, 50} {
			readers.Go(func() {
				if got, err := n.page(0, offset, 100, 1, 0); err != nil || !slices.Equal(got, span(offset, offset+1)) {
					t.Errorf("offset %d: %v, %v", offset, got, err)
				}
			})
			synctest.Wait()
		}
		readers.Wait()
	})
}

// What has a kept message stays, or a slow reader would download it again and again.
func TestDeletedMessagesLeaveTheCache(t *testing.T) {
	for _, h := range []*history{threeFiles(t), newHistory(t, 1, 100, 1000).withFiles(3, 100)} {
		h.on(small, func(t *testing.T, n *node) {
			holds := func(offset uint64) (found bool) {
				n.mu.Lock()
				defer n.mu.Unlock()
				for _, f := range n.files {
					found = found || bytes.Contains(f.whole, h.value(0, offset))
				}
				return found || n.find(position{partition: partition{"t/x", stream(0)}, offset: offset}) != nil
			}
			n.mustRead(0, 300, span(0, 300))
			h.floor.Store(3)
			time.Sleep(sweepPeriod + 1)
			if !holds(3) {
				t.Error("it has dropped a kept message")
			}
			h.floor.Store(100)
			time.Sleep(sweepPeriod + 1)
			if holds(2) || !holds(150) {
				t.Errorf("it has a deleted message: %v; a kept one: %v", holds(2), holds(150))
			}
			h.deleted.Store(true)
			time.Sleep(sweepPeriod + 1)
			if holds(150) {
				t.Error("it has a message of a deleted topic")
			}
		})
	}
}

func TestAFrozenStoreFailsReadsAtOnceUntilItIsBack(t *testing.T) {
	h := threeFiles(t)
	h.on(small, func(t *testing.T, n *node) {
		n.mustRead(0, 5, span(0, 5))
		h.bucket.change(func() { h.bucket.frozen = true })
		fails := func(offset uint64, after time.Duration) {
			t.Helper()
			began := time.Now()
			_, err := n.page(0, offset, 300, 1, 0)
			if !errors.Is(err, problem.TierUnavailable) || time.Since(began) != after {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
		}
		fails(100, silenceMax)
		before := n.Stats().Requests
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			fails(200, 0)
		}
		n.mustRead(0, 5, span(0, 5))
		_, err := n.Prefetch(stream(0), 250, nil)
		if st := n.Stats(); !errors.Is(err, problem.TierUnavailable) || st.Failing == "" || st.Requests > before+4 {
			t.Errorf("%v; %d requests before, and now %+v", err, before, st)
		}
		h.bucket.change(func() { h.bucket.frozen = false })
		time.Sleep(silenceMax + 2*probePause)
		n.mustRead(0, 300, span(0, 300))
	})
}

func TestProbingEndsWhenNobodyReads(t *testing.T) {
	h := threeFiles(t)
	h.bucket.err = objstore.ErrUnavailable
	h.on(small, func(t *testing.T, n *node) {
		_, _ = n.all(0)
		time.Sleep(probeFor + time.Second)
		before := n.Stats().Requests
		time.Sleep(time.Hour)
		if n.Stats().Requests != before {
			t.Errorf("%d requests before, and now %+v", before, n.Stats())
		}
		h.bucket.change(func() { h.bucket.err = nil })
		n.mustRead(0, 300, span(0, 300))
	})
}

func TestWaitsAreLimitedAndEndAtShutdown(t *testing.T) {
	h := threeFiles(t)
	h.bucket.frozen = true
	h.on(small, func(t *testing.T, n *node) {
		began := time.Now()
		var readers sync.WaitGroup
		for range broker.RemoteWaitsMax + 10 {
			readers.Go(func() {
				if _, err := n.all(0); !errors.Is(err, problem.TierUnavailable) {
					t.Error(err)
				}
			})
		}
		readers.Add(1)
		_, _ = n.Prefetch(stream(0), 0, readers.Done)
		synctest.Wait()
		if st := n.Stats(); st.Waiting != broker.RemoteWaitsMax || st.Requests != 1 {
			t.Errorf("%+v", st)
		}
		n.Close()
		readers.Wait()
		if time.Since(began) != 0 {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}

func TestASeekSkipsFilesAndRowGroups(t *testing.T) {
	h := newHistory(t, 1, 1000, 11_000)
	h.timeOf = func(offset uint64) uint64 { return max(1000+offset, map[uint64]uint64{150: 9000}[offset]) }
	h.withFiles(10, 100)
	for _, c := range []struct {
		from, sinceMs uint64
		want          []uint64
		requests      uint64
	}{
		{0, 1055, []uint64{55}, 2},
		{0, 1855, []uint64{150}, 2},
		{200, 1855, []uint64{855}, 2},
		{200, 5000, nil, 0},
		{0, 9001, nil, 0},
	} {
		h.on(small, func(t *testing.T, n *node) {
			got, err := n.page(0, c.from, 1000, 1, c.sinceMs)
			time.Sleep(time.Second)
			if err != nil || !slices.Equal(got, c.want) || n.Stats().Requests != c.requests {
				t.Errorf("%+v: got %v, %v, %+v", c, got, err, n.Stats())
			}
		})
	}
}
