package aof

import (
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/plan"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// How many bytes of a segment are alive. A run that is all alive or all dead has a known size. Of any other, the number
// of live records says nothing, because one may be 100,000 times as large as the next. So the segment is read once, to
// note the record at every 512th part of its bytes. The share of those that are alive is the share of live bytes, to
// within a few percent, and can be had again at any time without reading.
//
// Rejected: the size of every record in memory (it grows with the store), and reading again whenever some have died.

const (
	samplePoints  = 512
	sampleDivisor = 2 * plan.ShortDeadDivisor // partly dead runs below 1/n of a segment are too small to matter
)

// sample is records of a segment, each chosen with a chance in proportion to its size.
type sample struct {
	of     uint64 // bytes of sections when it was taken; 0: there is none
	points []samplePoint
	alive  uint64  // live records of the segment when share was last computed
	share  float64 // of the points in partly dead runs, those that are alive
}

type samplePoint struct {
	stream record.Stream
	offset uint64
}

// liveEstimate is what is alive of some runs.
type liveEstimate struct {
	all      uint64  // bytes of sections, dead or alive
	whole    uint64  // of those, in runs that are all alive
	mixed    uint64  // and in runs that are partly alive
	share    float64 // how much of mixed is alive; by the number of records, until a sample corrects it
	least    uint64  // bytes of mixed that are alive whatever a sample says
	alive    uint64  // records
	counted  float64 // live bytes by the number of records alone, which no sample changes
	sections float64 // that hold them, about
	partly   map[record.Stream]bool
}

// countLive estimates the live part of runs as far as that is possible without a sample.
func countLive(runs []*format.StreamRun, live Liveness) (w liveEstimate) {
	mixedAlive := 0.0
	for _, r := range runs {
		n := min(live.Count(r.Stream, r.First, r.Next), r.Messages)
		share := float64(n) / float64(r.Messages)
		w.all += r.Bytes
		w.alive += n
		w.counted += share * float64(r.Bytes)
		w.sections = w.sections + share*float64(r.Count)
		if n == r.Messages {
			w.whole += r.Bytes
		} else if n > 0 {
			if w.partly == nil {
				w.partly = map[record.Stream]bool{}
			}
			w.partly[r.Stream] = true
			w.mixed += r.Bytes
			w.least += n * max(1, min(record.RecordHeaderBytes, r.Bytes/r.Messages)) // compressed ones may be smaller
			mixedAlive = mixedAlive + share*float64(r.Bytes)
		}
	}
	w.share = mixedAlive / float64(max(1, w.mixed))
	return w
}

// bytes is the size of the live sections. It is 0 only if nothing is alive, because that has a segment dropped.
func (w *liveEstimate) bytes() float64 {
	return float64(w.whole) + max(w.share*float64(w.mixed), float64(w.least))
}

// liveBytes is the size of the frames of s without their dead data. Bytes outside sections (frame headers, padding,
// commands) are divided among the sections, up to a block for each. The rest can only be commands, which are dead.
func (w *liveEstimate) liveBytes(s *segment) int64 {
	spread := w.bytes() * max(1, float64(s.End-BlockBytes)/float64(max(1, w.all)))
	return int64(min(spread, w.bytes()+math.Ceil(w.sections)*BlockBytes))
}

// keptBytes is about what rewriting keeps, if each section has a frame of its own. Unlike liveBytes it counts all
// commands and padding as dead, which is worth the writing only on a full disk.
func (w *liveEstimate) keptBytes() int64 {
	return int64(w.bytes() + w.sections*record.FrameHeaderBytes)
}

// needsSample reports whether the sizes of the records in s matter.
func (w *liveEstimate) needsSample(s *segment) bool {
	return int64(w.mixed) >= s.Size/sampleDivisor && s.damage.Load() == nil
}

// decided reports whether s is wasteful even if all of its partly dead runs count as alive. A sample would then read
// all of it for nothing.
func (w *liveEstimate) decided(s *segment, st plan.State) bool {
	most := *w
	most.share = 1
	return st.Wasteful(&plan.Segment{Size: s.Size, Live: most.liveBytes(s)})
}

// applySample replaces the share by that of the sample, if that has anything to say.
func (w *liveEstimate) applySample(x *sample, live Liveness) {
	if x.alive != w.alive {
		points, alive := uint64(0), uint64(0)
		for _, p := range x.points {
			if w.partly[p.stream] {
				points, alive = points+1, alive+live.Count(p.stream, p.offset, p.offset+1)
			}
		}
		x.alive, x.share = w.alive, w.share
		if points > 0 {
			x.share = float64(alive) / float64(points)
		}
	}
	w.share = x.share
}

// estimateLive estimates the live part of a sealed segment. Reading it for a sample counts towards o.SampleBytes,
// unless the number of its dead records promises a gain. Once that or o.RewriteFor is used up, what is partly alive
// counts as alive, and done is false.
func (r *reclaimer) estimateLive(s *segment, live Liveness, o *ReclaimOptions) (w liveEstimate, done bool, err error) {
	runs, err := r.l.table(s)
	if err != nil {
		return w, false, err
	}
	w = countLive(runs, live)
	if !w.needsSample(s) {
		return w, true, r.stopErr()
	}
	if s.sample.of != w.all {
		if o.state.Space == plan.Ample && w.decided(s, o.state) {
			return w, true, r.stopErr()
		}
		if o.state.Space == plan.Ample && o.CompressAfter > 0 && o.CompressFor > 0 && s.Last < o.covered &&
			r.l.dueForCompression(s, r.l.o.ColdBefore()) {
			return w, false, r.stopErr() // that pass reads it anyway, and a sample of the cold file costs less
		}
		known := plan.Segment{Age: r.age(s), Deaths: r.deaths(s, &w, live, o)}
		if s.Size <= o.ExpiringBytes && known.Dying() {
			return w, false, r.stopErr() // under retention, every segment would be read just before it is removed
		}
		if !o.maySample(s, &w) {
			w.share = 1
			return w, false, r.stopErr()
		}
		job := r.l.budget.Begin(slow.Rewrite)
		defer job.End()
		file, err := r.l.openForPass(job, s)
		if r.l.reportDamage(s, err) != nil {
			return w, false, r.stopErr()
		}
		defer file.Close()
		defer disk.DropCache(file)
		pause := r.l.pauser(job)
		s.sample = takeSample(s, s.WalkPaced(file, pause), s.Last, w.all, pause)
	}
	w.applySample(&s.sample, live)
	return w, true, r.stopErr()
}

// maySample counts a sample of s, unless the pass has had enough.
func (o *ReclaimOptions) maySample(s *segment, w *liveEstimate) bool {
	limited := o.SampleBytes != 0 && w.liveBytes(s) > s.Size-s.Size/plan.DeadDivisor
	switch {
	case limited && o.state.Space == plan.Full:
		// Only SampleBytes ends these, because the owner takes its last resorts after a pass that finds nothing.
	case o.sampledAt.IsZero():
		o.sampledAt = time.Now()
	case o.overSince(o.sampledAt):
		o.unsampled = o.unsampled || !limited
		return false
	}
	if limited {
		if o.sampled >= o.SampleBytes {
			return false
		}
		o.sampled += s.Size
	}
	return true
}

// activeKeptBytes is keptBytes for the active segment, whose runs still grow.
func (r *reclaimer) activeKeptBytes(live Liveness) int64 {
	l := r.l
	l.lookupMu.RLock() // a truncation would clear frames in the image
	defer l.lookupMu.RUnlock()
	l.mu.Lock()
	s, durable := l.active, l.durable.Load()
	l.mu.Unlock()
	if s == nil {
		return 0
	}
	runs := s.Segment.Runs()
	for i, run := range runs {
		st := l.index.getOrAdd(run.Stream)
		st.mu.Lock()
		runs[i] = new(*run)
		st.mu.Unlock()
		runs[i].Count = uint32(runs[i].Messages) // only a sidecar counts the sections
	}
	w := countLive(runs, live)
	if img := s.acquireImage(); img != nil {
		defer img.release()
		if w.needsSample(s) && s.First <= durable {
			if s.sample.of != w.all {
				s.sample = takeSample(s, format.ImageWalker(img.mem, s.Seed), durable, w.all, r.stopErr)
			}
			w.applySample(&s.sample, live)
		}
	}
	return w.keptBytes()
}

// takeSample reads the frames of s up to the index last, which hold that many bytes of sections. If it fails, the
// sample has no points. The reason is left for a rewrite or the scrubber to find.
func takeSample(s *segment, walker *format.Walker, last, bytes uint64, pause func() error) sample {
	x := sampler{step: bytes/samplePoints + 1, random: rand.New(rand.NewPCG(s.First, 0))}
	x.advance()
	rested := int64(0)
	_, err := s.Scan(walker, func(f *format.Frame) error {
		_ = format.IndexSections(&f.Frame, x.add) // add refuses none
		if f.Index >= last {
			return errLastFrame
		}
		if f.Pos-rested < zeroChunkBytes {
			return nil
		}
		rested = f.Pos
		return pause()
	})
	if !errors.Is(err, errLastFrame) && x.seen < bytes {
		x.points = nil
	}
	return sample{of: bytes, points: x.points}
}

// sampler takes one point from each step of bytes. Its place in the step is random, or a regular pattern of sizes could
// hide from it.
type sampler struct {
	step   uint64
	random *rand.Rand
	seen   uint64 // bytes of the sections so far
	next   uint64 // the byte of the next point
	points []samplePoint
}

func (x *sampler) advance() { x.next = uint64(len(x.points))*x.step + x.random.Uint64N(x.step) }

// add takes the points that fall into a section. Its header and padding count towards its first record. Compressed
// records have no size of their own, so they get equal chances.
func (x *sampler) add(sec record.Section) bool {
	x.seen += format.SectionBytes(&sec)
	for ; sec.IsCompressed() && sec.Count > 0 && x.next < x.seen; x.advance() {
		x.points = append(x.points, samplePoint{sec.Stream, sec.Base + x.random.Uint64N(uint64(sec.Count))})
	}
	for offset, rest := sec.Base, sec.Body; x.next < x.seen; offset++ {
		size, ok := record.SkipRecords(rest, 1)
		if !ok {
			break
		}
		for rest = rest[size:]; x.next < x.seen-uint64(len(rest)); x.advance() {
			x.points = append(x.points, samplePoint{sec.Stream, offset})
		}
	}
	return true
}
