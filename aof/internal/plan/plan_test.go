package plan

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ayder/aof/internal/disk"
)

const (
	segmentBytes = 64 << 20
	forever      = 1000 * time.Hour
	period       = 10 * time.Second // in which the simulated log fills a segment
)

// part is bytes that die at one time.
type part struct {
	bytes int64
	dies  time.Duration
}

type file struct {
	size       int64
	born, last time.Duration
	cold       bool
	parts      []part
}

func (f *file) stored() int64 {
	if f.cold {
		return f.size / 2
	}
	return f.size
}

// simulation is a log whose topics have equal shares, and keep their messages for so long.
type simulation struct {
	State
	keeps []time.Duration
	now   time.Duration
	files []file

	copied int64 // bytes of live data that passes have read
}

func (x *simulation) describe(f *file) Segment {
	s := Segment{
		Size: f.size, Stored: f.stored(), Used: f.size - disk.BlockBytes, Age: x.now - f.born, Cold: f.cold,
		Compressible: x.CompressAfter > 0 && !f.cold, CompressIn: f.last + x.CompressAfter - x.now,
		Covered: f.last < x.now, Removable: true,
	}
	for _, p := range f.parts {
		if p.dies > x.now {
			s.Live += p.bytes
			s.Deaths = append(s.Deaths, Death{p.dies - x.now, float64(p.bytes)})
		}
	}
	for i := range s.Deaths {
		s.Deaths[i].Share /= float64(s.Live)
	}
	s.Deaths = Condense(s.Deaths)
	return s
}

// step adds a segment, and carries out a plan.
func (x *simulation) step() {
	f := file{size: segmentBytes, born: x.now, last: x.now + period}
	x.now += period
	for _, keep := range x.keeps {
		f.parts = append(f.parts, part{(segmentBytes - disk.BlockBytes) / int64(len(x.keeps)), x.now + keep})
	}
	x.files = append(x.files, f)
	var segs []Segment
	for i := range x.files {
		segs = append(segs, x.describe(&x.files[i]))
	}
	p := Make(segs, x.State)
	for _, i := range p.Compress {
		x.files[i].cold = true
		x.copied += x.files[i].size
	}
	for _, step := range p.Rewrite {
		out := file{size: disk.BlockBytes, cold: step.Cold}
		out.born, out.last = x.files[step.From].born, x.files[step.To-1].last
		for i := step.From; i < step.To; i++ {
			dead := func(p part) bool { return p.dies <= x.now }
			out.parts = append(out.parts, slices.DeleteFunc(x.files[i].parts, dead)...)
			out.size += segs[i].Live
			x.copied += segs[i].Live
			x.files[i] = file{}
		}
		x.files[step.From] = out
	}
	x.files = slices.DeleteFunc(x.files[p.Remove:], func(f file) bool { return f.size == 0 })
}

// run checks what must hold at all times, and returns how many bytes were copied for each that was written.
func (x *simulation) run(t *testing.T) float64 {
	const steps = 150
	for range steps {
		x.step()
		var stored, live, waiting int64
		for i := range x.files {
			s := x.describe(&x.files[i])
			stored, live = stored+s.Stored, live+s.onDisk(s.Live)
			if s.Covered && x.Wasteful(&s) {
				waiting += s.onDisk(s.Gain())
			}
			if age := x.now - x.files[i].last; s.Compressible && age > CompressLateFactor*x.CompressAfter+period {
				t.Fatalf("%v: a segment is plain after %v", x.keeps, age)
			}
		}
		if stored > 2*live+2*segmentBytes || waiting > x.WaitingBytes {
			t.Fatalf("%v: %d bytes are stored, %d are alive, and %d wait", x.keeps, stored, live, waiting)
		}
	}
	return float64(x.copied) / (steps * segmentBytes)
}

func TestWhatIsCopied(t *testing.T) {
	const m = time.Minute
	for name, c := range map[string]struct {
		keeps         []time.Duration
		compressAfter time.Duration
		least, most   float64
	}{
		"nothing, if all dies together":            {[]time.Duration{m, m}, 0, 0, 0},
		"nothing, if the rest dies soon":           {[]time.Duration{m, 3 * m}, 0, 0, 0},
		"nothing, if it dies soon after it is old": {[]time.Duration{2 * m}, m, 0, 0},
		"what stays for long":                      {[]time.Duration{m, forever}, 0, 0.45, 0.5},
		"once, for two deaths":                     {[]time.Duration{m, 3 * m, forever}, 0, 0.25, 0.34},
		"once, for two deaths and compression":     {[]time.Duration{m, 3 * m, forever}, 80 * time.Second, 0.25, 0.34},
		"once, if compression is due soon":         {[]time.Duration{m, forever}, 2 * m, 0.45, 0.5},
	} {
		st := State{SegmentBytes: segmentBytes, WaitingBytes: math.MaxInt64, CompressAfter: c.compressAfter}
		x := simulation{State: st, keeps: c.keeps}
		if copied := x.run(t); copied < c.least || copied > c.most {
			t.Errorf("%s: %.2f bytes were copied for each", name, copied)
		}
	}
}

func TestAnyLogKeepsWithinItsBounds(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		x := simulation{State: State{SegmentBytes: segmentBytes, WaitingBytes: segmentBytes << r.IntN(12) / 4}}
		x.CompressAfter = time.Duration(r.IntN(4)) * time.Minute
		for range 1 + r.IntN(8) {
			x.keeps = append(x.keeps, period<<r.IntN(9))
		}
		x.run(t)
	}
}

func TestSingleDecisions(t *testing.T) {
	const (
		nothing, waits     = "{0 [] [] 0 [] 0s}", "{0 [] [] 0 [0] 21s}"
		removed, rewritten = "{1 [] [] 0 [] 0s}", "{0 [{0 1 false}] [] 0 [] 0s}"
		compressed, both   = "{0 [] [0] 0 [] 0s}", "{0 [{0 1 true}] [] 0 [] 0s}"
	)
	soon, late := []Death{{time.Second, 1}}, []Death{{-time.Hour, 1}}
	for name, c := range map[string]struct {
		dead  float64
		space Space
		edit  func(*Segment)
		want  string
	}{
		"little is dead":          {0.1, Ample, func(*Segment) {}, nothing},
		"and space is short":      {0.1, Short, func(*Segment) {}, rewritten},
		"half is dead":            {0.5, Ample, func(*Segment) {}, rewritten},
		"the rest dies soon":      {0.5, Ample, func(s *Segment) { s.Deaths = soon }, waits},
		"but the disk is full":    {0.5, Full, func(s *Segment) { s.Deaths = soon }, rewritten},
		"the rest has not died":   {0.5, Ample, func(s *Segment) { s.Deaths = late }, rewritten},
		"it is unreadable":        {0.5, Full, func(s *Segment) { s.Unreadable = true }, nothing},
		"all is dead":             {1, Ample, func(s *Segment) { s.Unreadable = true }, removed},
		"the log must begin here": {1, Ample, func(s *Segment) { s.Removable = false }, rewritten},
		"a restart needs it":      {1, Full, func(s *Segment) { s.Covered = false }, "{0 [] [] 67104768 [] 0s}"},
		"a follower needs it":     {1, Ample, func(s *Segment) { s.Kept = true }, nothing},
		"it is old":               {0.1, Ample, func(s *Segment) { s.Compressible = true }, compressed},
		"old and half dead":       {0.5, Ample, func(s *Segment) { s.Compressible = true }, both},
	} {
		s := Segment{Size: segmentBytes, Stored: segmentBytes, Used: segmentBytes, Covered: true, Removable: true}
		s.Live = int64((1 - c.dead) * segmentBytes)
		c.edit(&s)
		st := State{SegmentBytes: segmentBytes, Space: c.space, WaitingBytes: math.MaxInt64, CompressAfter: time.Hour}
		if got := fmt.Sprint(Make([]Segment{s}, st)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestStepsAreShortAndTheCheapestComeFirst(t *testing.T) {
	segment := func(dead float64, cold bool) Segment {
		s := Segment{Size: segmentBytes, Stored: segmentBytes, Used: segmentBytes, Covered: true, Cold: cold}
		s.Live = int64((1 - dead) * segmentBytes)
		if cold {
			s.Stored /= 6
		}
		return s
	}
	segs := slices.Repeat([]Segment{segment(0.99, true)}, stepSegments+1)
	segs = append(segs, segment(0.3, false), segment(0, false), segment(1, false), segment(1, false))
	for space, want := range map[Space]string{
		Ample: "[{7 9 false} {5 6 false} {0 4 true} {4 5 true}]",
		Full:  "[{7 8 false} {8 9 false} {0 1 true} {1 2 true} {2 3 true} {3 4 true} {4 5 true} {5 6 false}]",
	} {
		if got := fmt.Sprint(Make(segs, State{SegmentBytes: segmentBytes, Space: space}).Rewrite); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
