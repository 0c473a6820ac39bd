package aof_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

// The tests of this file run in virtual time, in which only the disk takes any.

var (
	cloudDisk = aoftest.Speed{Latency: time.Millisecond, OperationsPerSecond: 3000, BytesPerSecond: 125e6}
	deepDisk  = aoftest.Speed{Latency: 4 * time.Millisecond} // it has no limits
)

// replayRig is a log whose frames each have 100 messages of 180 bytes, spread over some partitions at random.
type replayRig struct {
	*rig
	random *rand.Rand
	cold   uint64 // all partitions have about so many messages in files
}

func inReplayRig(t *testing.T, partitions, mib int, test func(*replayRig), tune ...func(*aof.Options)) {
	synctest.Test(t, func(t *testing.T) {
		r := &replayRig{random: rand.New(rand.NewPCG(1, 2))}
		r.rig = newRig(t, append(tune, func(o *aof.Options) {
			o.SegmentBytes = int64(min(mib/2, 8)) << 20
			o.FrameBytesMax, o.TailBytes = 64<<10, 1
		})...)
		for int64(r.log.Segments()-1)*r.o.SegmentBytes < int64(mib)<<20 {
			r.cold = r.next[sharedStream(0)]
			r.spread(partitions)
		}
		r.log.Roll() // The last sealed segment stays in memory.
		r.spread(partitions)
		test(r)
		time.Sleep(time.Minute) // in which all fetching ends
	})
}

func (r *replayRig) spread(partitions int) {
	l, counts := r.loops[0], make([]int, partitions)
	for range 100 {
		counts[r.random.IntN(partitions)]++
	}
	b, m := l.batch(), record.Record{Value: bytes.Repeat([]byte("event"), 33)}
	b.Done = func(b *record.Batch, _ error) { l.spare = append(l.spare, b) }
	for _, n := range r.random.Perm(partitions) {
		for s := sharedStream(n); counts[n] > 0; counts[n]-- {
			for i := range 4 { // so that it shrinks to about a quarter
				binary.LittleEndian.PutUint64(m.Value[8*i:], r.random.Uint64())
			}
			b.AppendRecord(s, r.next[s], &m)
			r.next[s]++
		}
	}
	l.w.Append(b)
	l.sub.CompleteAll()
	r.log.Step()
}

// use makes all files cold, on a disk of that speed.
func (r *replayRig) use(speed aoftest.Speed) {
	time.Sleep(time.Minute)
	r.fs.DropCaches()
	r.fs.SetSpeed(speed)
}

// page reads about so many messages of a partition that has more.
func (r *replayRig) page(reader *aof.Reader, partition int, offset, count uint64) (next uint64) {
	s, expected := sharedStream(partition), offset
	next, err := reader.Read(s, offset, r.next[s], true, func(sec record.Section) bool {
		if sec.Stream != s || sec.Base > expected {
			r.t.Errorf("offset %d of %v follows %d of %v", sec.Base, sec.Stream, expected, s)
		}
		expected = sec.Base + uint64(sec.Count)
		return expected < offset+count
	})
	if err != nil {
		r.t.Error(err)
	}
	return max(next, offset+count)
}

// replay has each of the first partitions read in pages, by some workers, and returns the messages a second.
func (r *replayRig) replay(partitions, workers int, from func(partition int) uint64, count uint64) int {
	idle := make(chan *aof.Reader, workers)
	for range workers {
		reader := r.log.NewReader()
		defer reader.Close()
		idle <- reader
	}
	var all sync.WaitGroup
	began := time.Now()
	for n := range partitions {
		all.Go(func() {
			for offset, end := from(n), from(n)+count; offset < end; {
				reader := <-idle
				offset = r.page(reader, n, offset, min(1000, end-offset))
				idle <- reader
			}
		})
	}
	all.Wait()
	return int(float64(partitions) * float64(count) / time.Since(began).Seconds())
}

func fromStart(int) uint64 { return 0 }

// blockingSubmitter makes a write when it is told to, which takes the disk's time.
type blockingSubmitter struct {
	complete func(token uint64, n int, err error)
	write    func()
}

func (s *blockingSubmitter) Start(complete func(uint64, int, error)) { s.complete = complete }

func (s *blockingSubmitter) Write(token uint64, f aof.File, p []byte, off int64) {
	s.write = func() {
		n, err := f.WriteAt(p, off)
		s.complete(token, n, err)
	}
}

// p90During repeats an operation at random times, about 200 times a second, while work runs.
func p90During(operation, work func()) time.Duration {
	var took []time.Duration
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	for random := rand.New(rand.NewPCG(3, 4)); ; {
		select {
		case <-done:
			slices.Sort(took)
			return took[len(took)*9/10]
		case <-time.After(time.Duration(random.ExpFloat64() * float64(4*time.Millisecond))):
		}
		began := time.Now()
		operation()
		took = append(took, time.Since(began))
	}
}

// producer returns a function that commits a message.
func (r *replayRig) producer() func() {
	sub, offset := &blockingSubmitter{}, uint64(0)
	r.loops[0].w.Flush() // or commits would wait for its next batch
	w := r.log.NewWriter(sub, func() {})
	return func() {
		b := record.NewBatch()
		b.Done = func(*record.Batch, error) {}
		b.AppendRecord(one, offset, &record.Record{Value: []byte("x")})
		offset++
		w.Append(b)
		w.Flush()
		sub.write()
	}
}

func aSecond() { time.Sleep(time.Second) }

func TestEightReadersShareALimitedDiskWithAProducer(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 64, 64, func(r *replayRig) {
		produce, rate := r.producer(), 0
		for _, workers := range []int{4, 1} {
			replay := func() { rate = r.replay(8, workers, fromStart, r.cold-200) }
			r.use(cloudDisk)
			alone := p90During(produce, aSecond)
			beside := p90During(produce, replay)
			t.Logf("%d workers: %d a second; the producer's p90 is %v, and %v alone", workers, rate, beside, alone)
			if rate < 30_000 || beside > 2*alone {
				t.Fail()
			}
			r.use(cloudDisk)
			replay()
			t.Logf("without the producer: %d", rate)
			if rate < 50_000 {
				t.Fail()
			}
		}
	})
}

// A reader of one partition among 64 gets 6,000 messages a second if it joins nothing, and 9,300 if it joins all.
func TestALoneReaderWeighsReadsAgainstBytes(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 64, 24, func(r *replayRig) {
		r.use(cloudDisk)
		rate := r.replay(1, 1, fromStart, r.cold-50)
		t.Log(rate)
		if rate < 11_000 {
			t.Fail()
		}
	})
}

func TestAReplayKeepsItsSpeedWhereCommitsAreNotDelayed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 1, 32, func(r *replayRig) {
		produce, beside := r.producer(), 0
		r.use(deepDisk)
		alone := r.replay(1, 1, fromStart, r.cold)
		r.use(deepDisk)
		p90During(produce, aSecond)
		p90During(produce, func() {
			for range 3 { // the window grows during the first two
				r.fs.DropCaches()
				beside = r.replay(1, 1, fromStart, r.cold)
			}
		})
		t.Log(alone, beside)
		if alone*180 < 300e6 || beside < alone*8/10 {
			t.Fail()
		}
	})
}

// Those cost the kernel half the time of small pages.
func TestAReplayInOrderFetchesHugePages(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 1, 32, func(r *replayRig) {
		r.use(deepDisk)
		before := r.fs.Traffic()
		r.replay(1, 1, fromStart, r.cold)
		got := r.fs.Traffic().Sub(before)
		t.Log(got.ColdReads, got.ColdReadBytes)
		if got.ColdReadBytes < int64(got.ColdReads)*600<<10 {
			t.Fail()
		}
	})
}

// advisedFS notes whether the system may read ahead at each read of a segment.
type advisedFS struct {
	aof.FS
	reads []bool
}

type advisedFile struct {
	aof.File
	fs    *advisedFS
	ahead bool
}

func (a *advisedFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := a.FS.Open(path, mode)
	if err != nil || mode != aof.ReadOnly || filepath.Ext(path) != ".aof" {
		return f, err
	}
	return &advisedFile{f, a, true}, nil
}

func (f *advisedFile) SetReadAhead(on bool) { f.ahead = on }

func (f *advisedFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.reads = append(f.fs.reads, f.ahead)
	return f.File.ReadAt(p, off)
}

// A Durable Stream is read append by append, which nothing plans.
func TestTheSystemReadsAheadOfSingleRecordsOnly(t *testing.T) {
	t.Parallel()
	fsys := &advisedFS{}
	r := newRig(t, func(o *aof.Options) {
		fsys.FS, o.FS = o.FS, fsys
		o.SegmentBytes, o.TailBytes = 256<<10, 1
	})
	for r.log.Segments() < 3 {
		r.events(one)
	}
	reader := r.log.NewReader()
	defer reader.Close()
	for i, count := range []uint64{1, 5, 1, 5} {
		fsys.reads = nil
		offset := 10 * uint64(i)
		_, err := reader.Read(one, offset, offset+count, true, func(record.Section) bool { return true })
		testkit.Must(t, err)
		mustEqual(t, slices.Compact(fsys.reads), []bool{count == 1})
	}
}

// The kernel reads megabytes ahead, and commits would wait behind them.
func TestBackgroundReadsHaveNoReadaheadBesideProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := &advisedFS{}
		r := newRig(t, func(o *aof.Options) {
			fsys.FS, o.FS = o.FS, fsys
			o.SegmentBytes, o.TailBytes = 256<<10, 1
		})
		time.Sleep(time.Second)
		for r.log.Segments() < 3 {
			r.events(one)
		}
		readInBackground := func() {
			f, err := r.log.Background(slow.Backup).Open(format.SegmentPath(rigDir, 1), aof.ReadOnly)
			testkit.Must(t, err)
			defer f.Close()
			_, err = f.ReadAt(make([]byte, aof.BlockBytes), 0)
			testkit.Must(t, err)
		}
		fsys.reads = nil
		readInBackground()
		_, _, err := r.log.Entry(1, nil) // for a lagging follower
		testkit.Must(t, err)
		time.Sleep(pacing.QuietAfter)
		readInBackground()
		mustEqual(t, fsys.reads, []bool{false, false, true})
	})
}

func TestAProducerThatComesLateGetsItsShare(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 1, 32, func(r *replayRig) {
		slowDisk := cloudDisk
		slowDisk.BytesPerSecond /= 4 // so that the least read takes twice as long as a commit
		r.use(slowDisk)
		lone := slowDisk.Latency + time.Second*aof.BlockBytes/time.Duration(slowDisk.BytesPerSecond)
		var replay sync.WaitGroup
		replay.Go(func() { r.replay(1, 1, fromStart, r.cold) })
		time.Sleep(100 * time.Millisecond)
		beside := p90During(r.producer(), replay.Wait)
		t.Log(beside, lone)
		if beside > 4*lone {
			t.Fail()
		}
	})
}

func TestSingleRecordsDoNotQueueBehindAReplay(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 64, 64, func(r *replayRig) {
		reader, offset := r.log.NewReader(), r.cold-200
		defer reader.Close()
		get := func() { // from the end, where the replay has not been
			offset -= 2
			_, err := reader.Read(sharedStream(63), offset, offset+1, true, func(record.Section) bool { return true })
			testkit.Must(r.t, err)
		}
		r.use(cloudDisk)
		alone := p90During(get, aSecond)
		beside := p90During(get, func() { r.replay(8, 4, fromStart, r.cold*2/3) })
		t.Log(alone, beside)
		if beside > 3*alone {
			t.Fail()
		}
	})
}

func TestCompressedBlocksAreFetchedTogether(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 2, 16, func(r *replayRig) {
		r.cover()
		r.compress()
		r.use(deepDisk)
		blocks := int(r.log.BytesFrom(sharedStream(0), 0) / (64 << 10))
		trips := int(float64(r.cold) / float64(r.replay(1, 1, fromStart, r.cold)) / deepDisk.Latency.Seconds())
		t.Log(blocks, trips)
		if r.coldBytes() == 0 || trips > blocks/5 {
			t.Fail()
		}
	}, (*aof.Options).Compressing)
}

func TestLittleIsFetchedForAShortPageAndNothingTwice(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	inReplayRig(t, 64, 16, func(r *replayRig) {
		reader := r.log.NewReader()
		defer reader.Close()
		r.page(reader, 1, 0, 1) // which opens the sidecar
		r.use(cloudDisk)
		before := r.fs.Traffic()
		r.page(reader, 0, 100, 10)
		time.Sleep(time.Minute)
		if read := r.fs.Traffic().Sub(before).ColdReadBytes; read > 512<<10 {
			t.Errorf("%d bytes were read for ten messages", read)
		}
		before = r.fs.Traffic()
		r.replay(64, 4, fromStart, r.cold-100)
		if read := r.fs.Traffic().Sub(before).ColdReadBytes; read > 2*r.o.SegmentBytes*12/10 {
			t.Errorf("%d bytes were read of two segments", read)
		}
	})
}

func TestReadCostTellsAReplayFromAShortRead(t *testing.T) {
	t.Parallel()
	inReplayRig(t, 64, 16, func(r *replayRig) {
		s, reader := sharedStream(0), r.log.NewReader()
		defer reader.Close()
		short := func(offset, limit uint64) bool {
			return r.log.ReadCost(s, offset, r.next[s], limit) <= aof.ShortReadCost
		}
		mustEqual(t, []bool{short(0, 1000), short(0, 10), short(r.next[s]-100, 1000)}, []bool{false, true, true})
		next := r.page(reader, 0, 0, 10)
		mustEqual(t, []bool{short(next, 10), short(0, 10), short(next+100, 10)}, []bool{false, true, true})
		time.Sleep(time.Minute)
		mustEqual(t, short(next, 10), true)
	})
}

func TestALostBlockBetweenTwoPlacesFailsNoRead(t *testing.T) {
	t.Parallel()
	fsys := &deadBlocks{dead: map[string][2]int64{}}
	r := newRig(t, func(o *aof.Options) {
		fsys.FS, o.FS = o.FS, fsys
		o.SegmentBytes, o.TailBytes = 256<<10, 1
	})
	for r.log.Segments() < 3 {
		r.events(one)
		r.events(two)
	}
	b, _ := r.fs.Get(r.path(".aof", 0))
	at := int64(bytes.Index(b, fmt.Appendf(nil, "%v 200 ", two)))
	fsys.dead[filepath.Base(r.path(".aof", 0))] = [2]int64{at, at + 1}
	mustEqual(t, r.offsets(one), from(0, r.next[one]))
	mustEqual(t, len(r.log.Damaged()), 0)
	reader := r.log.NewReader()
	defer reader.Close()
	next, err := reader.Read(two, 0, r.next[two], true, func(record.Section) bool { return true })
	mustBe(t, err, aof.ErrDamaged)
	mustEqual(t, next, 200)
}
