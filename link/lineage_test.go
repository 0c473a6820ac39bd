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
func (f frames) copied(all epochs) Position {
	at := Position{Next: uint64(len(f)), Sum: 1}
	for offset, ms := range f {
		l := parseLineage(at.Lineage)
		all.extendLineage(&l, uint64(offset), ms)
		at.Lineage = l.String()
	}
	return at
}

func TestAForkIsProvedOrUnknown(t *testing.T) {
	const unknown = -1
	start := func(letter string, afterMs uint64) broker.LogEpoch {
		return broker.LogEpoch{ID: letter + "-inc", AfterMs: afterMs}
	}
	a := start("a", 5)
	restarts, often := epochs{a}, frames{10}
	for i := range uint64(12) {
		restarts, often = append(restarts, start(string(rune('b'+i)), 10+i)), append(often, 11+i)
	}
	once := epochs{a}
	then := func(letter string, afterMs uint64) epochs { return epochs{a, start(letter, afterMs)} }
	for name, c := range map[string]struct {
		copiedFrom, sourceHas epochs
		copied, source        frames
		floor                 uint64
		want                  int
	}{
		"restored":          {once, then("s", 20), frames{10, 20, 30}, frames{10, 20, 40, 41}, 0, 2},
		"a clock behind":    {once, then("s", 20), frames{10, 20, 30}, frames{10, 20, 21, 22}, 0, 2},
		"within one moment": {once, then("s", 20), frames{10, 20, 20}, frames{10, 20, 21}, 0, 2},
		"the original":      {then("s", 10), once, frames{10, 30}, frames{10, 10, 20}, 0, 1},
		"two clones":        {then("s", 10), then("t", 20), frames{10, 30, 31}, frames{10, 20, 40}, 0, 1},
		"compacted":         {once, then("s", 20), frames{10, 20, 30}, frames{0, 20, 0, 41}, 0, 2},
		"an empty backup":   {then("b", 6), then("s", 6), frames{10, 20}, frames{30, 31}, 0, 0},
		"before the first":  {once, then("s", 6), frames{1, 2, 30}, frames{1, 2, 40}, 0, 2},
		"none in common":    {once, epochs{start("s", 2)}, frames{1, 2, 30}, frames{1, 2, 40}, 0, unknown},
		"too many restarts": {restarts, then("s", 10), often, frames{10, 50}, 0, unknown},
		"one with two logs": {once, once, frames{10, 20}, frames{10, 15, 16}, 0, unknown},
		"and a restart":     {once, then("s", 40), frames{10, 20, 30}, frames{10, 40}, 0, unknown},
		"no lineage":        {nil, then("s", 10), frames{10, 20}, frames{10, 30}, 0, unknown},
		"deleted":           {once, then("s", 10), frames{10, 20, 30}, frames{10, 40, 41}, 2, 2},
	} {
		at, got := c.copied.copied(c.copiedFrom), unknown
		partition := broker.StoredRange{Reader: c.source, Earliest: c.floor, Next: uint64(len(c.source))}
		f, err := c.sourceHas.findFork(partition, at, true)
		if f != nil {
			got = int(f.Next)
			if c.sourceHas.divergesFrom(parseLineage(f.Lineage)) {
				t.Errorf("%s: the source diverges from its own fork, %q", name, f.Lineage)
			}
		}
		if got != c.want || err != nil || len(at.digest()+at.Lineage) > 64 {
			t.Errorf("%s: the fork of %q is at %d, want %d: %v", name, at.Lineage, got, c.want, err)
		}
	}
}
