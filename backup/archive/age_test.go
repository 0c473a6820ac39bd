package archive_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"ayder/aof"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const (
	day              = 24 * time.Hour
	steadyFrameBytes = 20_000
	framesPerSegment = (16<<20 - aof.BlockBytes) / steadyFrameBytes // as on a machine with 128 MiB
)

// steadyLog keeps all its frames, which have one size, and makes up their bytes when they are read.
type steadyLog struct {
	header    []byte // of every segment
	id        string
	frames    uint64
	readBytes int64
	now       time.Time
}

func newSteadyLog(t *testing.T) *steadyLog {
	r := newRig(t)
	r.write(1)
	source := archivetest.Log{Client: r.c}
	c, err := source.Contents()
	testkit.Must(t, err)
	segment := c.Pieces[len(c.Pieces)-1]
	l := &steadyLog{header: make([]byte, aof.BlockBytes), id: segment.ID, now: time.Unix(2e9, 0)}
	_, err = source.ReadPiece(segment.Name, segment.ID, l.header, 0)
	testkit.Must(t, err)
	testkit.Must(t, r.server.Kill())
	return l
}

func (l *steadyLog) Committed() uint64     { return l.frames }
func (l *steadyLog) Sound(*aof.Piece) bool { return true }
func (l *steadyLog) Damaged() []uint64     { return nil }
func (l *steadyLog) Current() bool         { return true }

func (l *steadyLog) Contents() (*aof.Contents, error) {
	c := &aof.Contents{Log: "steady", Index: l.frames, TimeMs: l.frames}
	c.Pieces = append(make([]aof.Piece, 0, l.frames/framesPerSegment+2),
		aof.Piece{Name: fmt.Sprint("checkpoint", l.frames), Size: 1, Last: l.frames, Reach: l.frames})
	for first := uint64(1); first <= l.frames; first += framesPerSegment {
		last := min(first+framesPerSegment-1, l.frames)
		c.Pieces = append(c.Pieces, aof.Piece{
			Name: fmt.Sprintf("%024d", first), ID: l.id, First: first, Last: last,
			Size: aof.BlockBytes + int64(last+1-first)*steadyFrameBytes,
		})
	}
	return c, nil
}

// ReadPiece returns the header or one frame.
func (l *steadyLog) ReadPiece(name, _ string, p []byte, off int64) (n int, _ error) {
	defer func() { l.readBytes += int64(n) }()
	if off < aof.BlockBytes {
		return copy(p, l.header[off:]), nil
	}
	first, _ := strconv.ParseUint(name, 10, 64)
	seed, _ := strconv.ParseUint(l.id, 16, 64)
	index := first + uint64(off-aof.BlockBytes)/steadyFrameBytes
	var frame [steadyFrameBytes]byte
	record.PutHeader(frame[:], &record.Header{Size: steadyFrameBytes, Index: index, TimeMs: index}, seed)
	return copy(p, frame[(off-aof.BlockBytes)%steadyFrameBytes:]), nil
}

func (l *steadyLog) newWriter(t *testing.T, s objstore.Store, keep time.Duration) *archive.Writer {
	a, err := archive.Open(aof.OS(), objstore.Location{URL: "bucket"}, "")
	testkit.Must(t, err)
	now := func() time.Time { return l.now }
	return a.On(s).NewWriter(l, archive.Options{
		Every: 10 * time.Second, Keep: keep, Now: now, Ages: clock.Trusted(now), Logger: slog.New(slog.DiscardHandler),
	})
}

// round adds ten frames, which is what ten seconds bring at 20 KB a second, and backs them up.
func (l *steadyLog) round(t *testing.T, w *archive.Writer, passed time.Duration) {
	l.frames, l.now = l.frames+10, l.now.Add(passed)
	w.Round(t.Context())
	if w.Stats.Failing() || w.Stats.Index.Load() != l.frames || w.Stats.Warnings[archive.WarnEarlier].Load() != nil {
		t.Fatalf("index %d of %d: %v", w.Stats.Index.Load(), l.frames, w.Stats.Failure.Load())
	}
}

// This is a year at 20 KB a second. Uploads have their true size, but only one in 400 is made.
func TestObjectsFollowTheBytesAndNotTheAge(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const between = 400 * 10 * time.Second
	const days, keepDays = 365, 30
	l, bucket := newSteadyLog(t), newStore(nil)
	w := l.newWriter(t, bucket, keepDays*day)
	for today, began := 1, l.now; today <= days; today++ {
		for l.now.Sub(began) < time.Duration(today)*day {
			l.round(t, w, between)
		}
		written := int64(l.frames) * steadyFrameBytes
		lasting := int(written / (archive.ChunkBytes * 3 / 4))
		forEarlierStates := 2 * keepDays * int(day/between) * 3 / 2 // expiry is late by up to two periods
		if today%30 == 0 || today == days {
			t.Logf("day %d: %d MB written, %.2f times uploaded, %d objects, %d of them in the list, %d KiB of memory",
				today, written/1e6, float64(l.readBytes)/float64(written), len(bucket.objects), w.Chunks(),
				w.Stats.MemoryBytes.Load()>>10)
		}
		if l.readBytes > 2*written || len(bucket.objects) > lasting+forEarlierStates ||
			w.Chunks() > lasting+2*int(day/between)*keepDays/8 {
			t.Fatalf("day %d: %d bytes are uploaded as %d, in %d objects, of which the list has %d",
				today, written, l.readBytes, len(bucket.objects), w.Chunks())
		}
	}
}

// agedStore has a point of a steadyLog, with nine blobs for each sealed segment. Those exist only in listings. It
// measures the heap at every request.
type agedStore struct {
	*store
	blobs      int
	base, peak int64
}

func madeUpSum(blob int) string { return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Append(nil, blob))) }

func newAgedStore(l *steadyLog, segments int) *agedStore {
	s := &agedStore{store: newStore(nil)}
	l.frames = uint64(segments)*framesPerSegment + 1
	c, _ := l.Contents()
	var files []string
	for _, p := range c.Pieces {
		sizes, sum := slices.Repeat([]int64{p.Size / 9}, 9), madeUpSum
		sizes[0] += p.Size % 9
		if p.Size < archive.ChunkBytes { // A writer compares the last segment with the log.
			b := make([]byte, p.Size)
			n, _ := l.ReadPiece(p.Name, p.ID, b, 0)
			l.ReadPiece(p.Name, p.ID, b[n:], int64(n))
			trueSum := fmt.Sprintf("%.16x", sha256.Sum256(b))
			sizes, sum = []int64{p.Size}, func(int) string { return trueSum }
			s.objects[fmt.Sprintf("blobs/%020d-%s", 1, trueSum)] = b
		}
		var chunks []string
		for i, size := range sizes {
			chunks = append(chunks,
				fmt.Sprintf(`{"seq":1,"sum":%q,"size":%d,"time_ms":%d}`, sum(s.blobs+i), size, 2e12+p.Last))
		}
		s.blobs += len(sizes) / 9 * 9
		piece, _ := json.Marshal(p)
		files = append(files, fmt.Sprintf(`%s,"chunks":[%s]}`, piece[:len(piece)-1], strings.Join(chunks, ",")))
	}
	point := fmt.Sprintf(`{"seq":1,"index":%d,"point":{"log":"steady","made_ms":%d},"files":[%s]}`+"\n",
		l.frames, l.now.UnixMilli(), strings.Join(files, ","))
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<20))
	s.objects[fmt.Sprintf("steps/%020d", 1)] = z.EncodeAll([]byte(point), []byte("AYDERARC\x01\x00"))
	return s
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// held is what the heap has grown by, apart from the store's objects.
func (s *agedStore) held() int64 {
	bytes := liveHeap() - s.base
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, object := range s.objects {
		bytes -= int64(cap(object))
	}
	return bytes
}

func (s *agedStore) Put(ctx context.Context, name string, data []byte, once bool) error {
	if strings.HasPrefix(name, "steps/") {
		s.peak = max(s.peak, s.held())
	}
	return s.store.Put(ctx, name, data, once)
}

func (s *agedStore) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	if folder == "blobs" && after == "" {
		for i := range s.blobs {
			if err := visit(objstore.Entry{Name: fmt.Sprintf("%020d-%s", 1, madeUpSum(i))}); err != nil {
				return err
			}
		}
		s.peak = max(s.peak, s.held())
	}
	return s.store.List(ctx, folder, after, visit)
}

// A writer starts, audits, and makes a point. The list is that of a month or a year at 20 KB a second.
func TestTheListOfAnOldBackupTakesLittleMemory(t *testing.T) {
	testkit.LongOnly(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const buffers = 8 << 20
	for _, days := range []int{30, 365} {
		l := newSteadyLog(t)
		s := newAgedStore(l, days*int(day.Seconds())/framesPerSegment)
		liveHeap() // Pools take two collections.
		s.base = s.held()
		w := l.newWriter(t, s, 30*day)
		for range 3 {
			l.round(t, w, day)
		}
		liveHeap()
		rest, said := s.held(), w.Stats.MemoryBytes.Load()
		t.Logf("day %d: %d blobs take %d KiB at rest, estimated as %d, and %d at the peak",
			days, s.blobs, rest>>10, said>>10, s.peak>>10)
		if len(s.namesIn("points")) < 2 || rest > buffers/2+70*int64(s.blobs) || s.peak > buffers+120*int64(s.blobs) ||
			said < rest/2 || said > 2*rest {
			t.Errorf("that is too much, or the estimate is far off; the points are %v", s.namesIn("points"))
		}
	}
}
