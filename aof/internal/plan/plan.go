// Package plan decides what happens to a log's sealed segments: which are removed, rewritten, merged or compressed, and
// which wait. It is a pure function of what is known of them and of the disk. Package aof gathers that, and carries the
// plan out. The reasons are in docs/decisions/0040-one-planner.md.
package plan

import (
	"cmp"
	"math"
	"slices"
	"time"

	"ayder/aof/internal/disk"
)

const (
	// DeadDivisor says that a segment is rewritten when 1/n of it is dead.
	DeadDivisor = 4
	// ShortDeadDivisor takes its place while space is short.
	ShortDeadDivisor = 16

	gainBytesMin  = 64 << 10 // that rewriting must free
	smallDivisor  = 4        // a file of 1/n of a segment is small
	smallFilesMax = 4        // neighbouring small files: so many become one
	mergeDivisor  = 3        // but only if none is more than 1/n of the result
	stepSegments  = 4        // whose size a step reads at most, since other work waits for it
)

// Segment is what is known of a sealed segment. Sizes are those before compression, except for Stored.
type Segment struct {
	Size   int64 // of the file
	Stored int64 // on the disk
	Used   int64 // by frames
	Live   int64 // of frames that a rewrite would keep, about; 0 only if there are none

	Age    time.Duration // of its first frame
	Deaths []Death       // of what is live; needed only if State.MayWait

	Cold         bool          // it is compressed
	Compressible bool          // it is not, and is to be
	CompressIn   time.Duration // until that is due; negative if it has been due for so long

	Covered    bool // by both checkpoints; until then nothing may change it
	Kept       bool // its frames must stay as they are, for another node; compression alone keeps them
	Removable  bool // the log may begin after it
	Unreadable bool // so it can go only when nothing in it is live
	Grows      bool // it would take more space without its dead data, so it stays until more has died
	StartsFile bool // it must not be merged with the one before
}

// Space says how much the disk lacks it.
type Space uint8

// The levels of Space.
const (
	Ample Space = iota
	Short       // the next segments may not fit
	Full        // writes are refused
)

// State is what is known besides the segments.
type State struct {
	SegmentBytes  int64
	Space         Space
	WaitingBytes  int64 // that segments may keep, dead or not yet compressed, because they wait
	CompressAfter time.Duration
}

// Step is one pass over the segments from From up to but not including To, which makes one file of them.
type Step struct {
	From, To int
	Cold     bool // the file is compressed
}

// Plan is what to do now, in the order of its fields.
type Plan struct {
	Remove   int    // so many of the oldest segments
	Rewrite  []Step // without their dead data; any first ones may be done without the rest
	Compress []int  // segments that keep all their frames

	Uncovered int64         // bytes that the plan would also free if checkpoints covered all segments
	Waiting   []int         // segments that are worth rewriting, but wait
	WaitFor   time.Duration // until time alone may end a wait; 0: nothing waits
}

// Gain is what rewriting frees, before compression.
func (s *Segment) Gain() int64 { return s.Size - disk.BlockUp(disk.BlockBytes+s.Live) }

// onDisk converts some of the segment's bytes to the space that they take.
func (s *Segment) onDisk(bytes int64) int64 {
	return int64(float64(bytes) * float64(s.Stored) / float64(s.Size))
}

func (s *Segment) due() bool { return s.Compressible && s.CompressIn <= 0 }

func (s *Segment) rewritable() bool { return !s.Kept && (s.Live == 0 || (!s.Unreadable && !s.Grows)) }

// Wasteful reports whether enough of a segment is dead to rewrite it.
func (st State) Wasteful(s *Segment) bool {
	return s.Gain() >= max(s.Size/DeadDivisor, min(gainBytesMin, st.SegmentBytes/8))
}

// helps reports whether rewriting a segment helps a disk that lacks space. An unused end alone is no reason unless it
// is large: most segments have one.
func (st State) helps(s *Segment) bool {
	return st.Space != Ample && s.Gain() > 0 &&
		(s.Used-s.Live >= s.Size/ShortDeadDivisor || s.Gain() >= s.Size/DeadDivisor)
}

func (st State) small(s *Segment) bool { return s.Size <= st.SegmentBytes/smallDivisor }

// MayWait reports whether there is a reason for a pass over a segment, so that its Deaths matter.
func (st State) MayWait(s *Segment) bool {
	return st.Space != Full && s.Live > 0 && (st.Wasteful(s) || st.helps(s) || st.small(s) || s.due())
}

// action is what happens to one segment.
type action uint8

const (
	leave action = iota
	wait
	rewrite
	merge // if it has enough small neighbours
)

// Make returns the plan for a log's sealed segments, which are in order.
func Make(segs []Segment, st State) (p Plan) {
	actions := make([]action, len(segs))
	for i := range segs {
		actions[i] = st.choose(&segs[i])
	}
	st.limitWaiting(segs, actions)
	for i := range segs {
		s := &segs[i]
		if actions[i] == wait {
			p.WaitFor = min(cmp.Or(p.WaitFor, math.MaxInt64), st.waitEnds(s))
			if st.worthRewriting(s) {
				p.Waiting = append(p.Waiting, i)
			}
		}
		switch {
		case !s.Covered:
			if actions[i] == rewrite {
				p.Uncovered += s.onDisk(s.Gain())
			}
			actions[i] = wait
		case i == p.Remove && s.Live == 0 && s.Removable && !s.Kept:
			p.Remove++
			actions[i] = wait
		}
	}
	p.Rewrite = st.steps(segs, actions)
	for _, step := range p.Rewrite {
		for i := step.From; i < step.To; i++ {
			actions[i] = rewrite
		}
	}
	for i := range segs {
		if segs[i].due() && (actions[i] == leave || actions[i] == merge) {
			p.Compress = append(p.Compress, i)
		}
	}
	return p
}

// choose decides about a segment as if it were the only one.
func (st State) choose(s *Segment) action {
	if st.MayWait(s) && st.waits(s) {
		return wait
	}
	return st.atOnce(s)
}

func (st State) worthRewriting(s *Segment) bool {
	return s.rewritable() && (st.Wasteful(s) || st.helps(s))
}

// atOnce is what happens to a segment that does not wait.
func (st State) atOnce(s *Segment) action {
	switch {
	case st.worthRewriting(s):
		return rewrite
	case s.rewritable() && st.small(s) && st.Space != Full:
		return merge
	}
	return leave
}

// steps makes files of the segments that are to be rewritten or merged, those first that free the most for their work.
// Where space is short, each segment goes alone. On a full disk the emptiest is first: it needs the least space, and
// frees some for the next.
func (st State) steps(segs []Segment, actions []action) (steps []Step) {
	for from, to := 0, 1; from < len(segs); from, to = to, to+1 {
		first := &segs[from]
		alone := actions[from] == rewrite && st.Space != Ample
		for live, read := first.Live, first.read(); to < len(segs) && !alone; to++ {
			s := &segs[to]
			live, read = live+s.Live, read+s.read()
			if actions[to] != actions[from] || s.StartsFile || live > st.SegmentBytes-disk.BlockBytes ||
				(actions[to] == rewrite && (s.endsCold() != first.endsCold() || read > stepSegments*st.SegmentBytes)) {
				break
			}
		}
		switch actions[from] {
		case rewrite:
			steps = append(steps, Step{From: from, To: to, Cold: first.endsCold()})
		case merge:
			steps = appendMerges(steps, segs, from, to)
		}
	}
	slices.SortStableFunc(steps, func(a, b Step) int {
		if st.Space == Full {
			return cmp.Compare(segs[a.From].Live, segs[b.From].Live)
		}
		return cmp.Compare(cost(segs[a.From:a.To]), cost(segs[b.From:b.To]))
	})
	return steps
}

// read is how much of the segment a rewrite has to read. It can skip dead frames only in a plain file.
func (s *Segment) read() int64 {
	if s.Cold && s.Live > 0 {
		return s.Size
	}
	return s.Live
}

// cost is the bytes that a step reads and writes for each byte of the disk that it frees.
func cost(group []Segment) float64 {
	var work, freed int64
	for i := range group {
		s := &group[i]
		work += s.read() + s.Live
		if s.due() {
			freed += s.Stored // compression may free nearly all
		} else {
			freed += s.onDisk(s.Gain())
		}
	}
	return float64(work) / float64(max(freed, 1))
}

// endsCold reports whether what is kept of the segment is compressed. What is left of a cold one could otherwise take
// more space than all of it did.
func (s *Segment) endsCold() bool { return s.Cold || s.due() }

// appendMerges adds the groups among small neighbours that are of like size. A message is therefore copied again only
// when its file triples, and the number of files grows with the logarithm of their size.
func appendMerges(steps []Step, segs []Segment, from, to int) []Step {
	if to-from < smallFilesMax {
		return steps
	}
	largest, sum := from, int64(0)
	step := Step{From: from, To: to, Cold: segs[to-1].due()}
	for i := from; i < to; i++ {
		sum += segs[i].Size
		step.Cold = step.Cold || segs[i].Cold
		if segs[i].Size > segs[largest].Size {
			largest = i
		}
	}
	if segs[largest].Size*mergeDivisor <= sum {
		return append(steps, step)
	}
	return appendMerges(appendMerges(steps, segs, from, largest), segs, largest+1, to)
}
