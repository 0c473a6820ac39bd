package link

import (
	"testing"

	"ayder/broker"
	"ayder/internal/record"
)

// frames is a partition with a message in each frame. It has their times by offset, and 0 where compaction left none.
type frames []uint64

func (f frames) Read(_ record.Stream, offset, end uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	for more := true; more && offset < end; offset++ {
		if f[offset] == 0 {
			more = visit(record.Section{Base: offset + 1})
		} else {
			more = visit(record.Section{Base: offset, Count: 1, FrameMs: f[offset]})
		}
	}
	return offset, nil
}

func (f frames) ReadSince(record.Stream, uint64, uint64, uint64, func(record.Section) bool) (uint64, error) {
	panic("it goes by the times that producers give")
}

// copied returns the position of a link that has read all frames.
func (f frames) copied(rs runs) Position {
	at := Position{Next: uint64(len(f)), Sum: 1}
	for offset, ms := range f {
		t := parseTrail(at.Trail)
		rs.extend(&t, uint64(offset), ms)
		at.Trail = t.String()
	}
	return at
}

func TestAForkIsProvedOrUnknown(t *testing.T) {
	const unknown = -1
	run := func(letter string, afterMs uint64) broker.Run {
		return broker.Run{ID: letter + "-run", AfterMs: afterMs}
	}
	a, restarts, often := run("a", 5), runs{run("a", 5)}, frames{10}
	for i := range uint64(12) {
		restarts, often = append(restarts, run(string(rune('b'+i)), 10+i)), append(often, 11+i)
	}
	for name, c := range map[string]struct {
		copiedRuns, sourceRuns runs
		copied, source         frames
		floor                  uint64
		want                   int
	}{
		"restored":          {runs{a}, runs{a, run("s", 20)}, frames{10, 20, 30}, frames{10, 20, 40, 41}, 0, 2},
		"a clock behind":    {runs{a}, runs{a, run("s", 20)}, frames{10, 20, 30}, frames{10, 20, 21, 22}, 0, 2},
		"within one moment": {runs{a}, runs{a, run("s", 20)}, frames{10, 20, 20}, frames{10, 20, 21}, 0, 2},
		"the original":      {runs{a, run("s", 10)}, runs{a}, frames{10, 30}, frames{10, 10, 20}, 0, 1},
		"two clones": {
			runs{a, run("s", 10)}, runs{a, run("t", 20)}, frames{10, 30, 31}, frames{10, 20, 40}, 0, 1,
		},
		"compacted":         {runs{a}, runs{a, run("s", 20)}, frames{10, 20, 30}, frames{0, 20, 0, 41}, 0, 2},
		"an empty backup":   {runs{a, run("b", 6)}, runs{a, run("s", 6)}, frames{10, 20}, frames{30, 31}, 0, 0},
		"before any run":    {runs{a}, runs{a, run("s", 6)}, frames{1, 2, 30}, frames{1, 2, 40}, 0, 2},
		"no common run":     {runs{a}, runs{run("s", 2)}, frames{1, 2, 30}, frames{1, 2, 40}, 0, unknown},
		"too many restarts": {restarts, runs{a, run("s", 10)}, often, frames{10, 50}, 0, unknown},
		"one run, two ways": {runs{a}, runs{a}, frames{10, 20}, frames{10, 15, 16}, 0, unknown},
		"and a restart":     {runs{a}, runs{a, run("s", 40)}, frames{10, 20, 30}, frames{10, 40}, 0, unknown},
		"no trail":          {nil, runs{a, run("s", 10)}, frames{10, 20}, frames{10, 30}, 0, unknown},
		"deleted":           {runs{a}, runs{a, run("s", 10)}, frames{10, 20, 30}, frames{10, 40, 41}, 2, 2},
	} {
		at, got := c.copied.copied(c.copiedRuns), unknown
		f, err := c.sourceRuns.fork(shelf{reader: c.source, Range: Range{c.floor, uint64(len(c.source))}}, at, true)
		if f != nil {
			got = int(f.Next)
			if c.sourceRuns.disown(parseTrail(f.Trail)) {
				t.Errorf("%s: the source disowns its own fork, %q", name, f.Trail)
			}
		}
		if got != c.want || err != nil || len(at.seal()+at.Trail) > broker.PositionBytesMax {
			t.Errorf("%s: the fork of %q is at %d, want %d: %v", name, at.Trail, got, c.want, err)
		}
	}
}
