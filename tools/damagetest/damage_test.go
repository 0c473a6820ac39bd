package main

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// Every finding rests on judge, so each thing that it must notice, or excuse, is planted here. The
// log has offsets 1 to 9 at the same indexes, a checkpoint at 4, and frames 2 and 6 are destroyed.
func TestJudge(t *testing.T) {
	const two, lost = "lost: topic t partition 0 offsets 2 to 2\n", "lost: topic t partition 0 offsets "
	for name, c := range map[string]struct {
		served string // by offset from 1: + the message, - nothing, ? another one
		proven uint64
		said   string
		want   string
	}{
		"mended in pieces":       {"+-+++-+++", 9, two + lost + "6 to 6\n", ""},
		"cut at the gap":         {"+-+++----", 9, two + lost + "6 and later\n", givenUp},
		"cut at covered damage":  {"+--------", 9, lost + "2 and later\n", givenUp},
		"range too short":        {"+-+++-+++", 9, two + lost + "5 to 5\n", unnamed},
		"another partition":      {"+-+++-+++", 9, two + "lost: topic t partition 1 offsets 6 to 6\n", unnamed},
		"named by indexes alone": {"+-+++-+++", 9, two + "lost: indexes 6 to 6\n", unnamed},
		"an end without proof":   {"+-+++----", 5, two, ""},
		"another history":        {"+?+++++++", 9, two, foreign},
	} {
		l, got := newLedger(), contents{values: map[place]sum{}}
		left := &survey{values: map[sum]bool{}, frames: map[uint64]bool{}, covered: 4, proven: c.proven}
		for i := uint64(1); i <= 9; i++ {
			w := write{place{"t", 0, i}, sum(i), i}
			l.add(w)
			left.frames[i] = i != 2 && i != 6
			left.values[w.sum] = left.frames[i]
			if s, ok := map[byte]sum{'+': w.sum, '?': 99}[c.served[i-1]]; ok {
				got.values[w.place] = s
			}
		}
		if v := strings.Join(slices.Sorted(maps.Keys(l.judge(got, left, c.said))), "; "); v != c.want {
			t.Errorf("%s: %q, want %q", name, v, c.want)
		}
		if _, ok := l.judge(got, nil, c.said)[missing]; !ok {
			t.Errorf("%s: excused without any damage", name)
		}
	}
}

func TestAServerThatEndsFailsTheTrial(t *testing.T) {
	var out bytes.Buffer
	if code := run([]string{"-bin", "false", "-dir", t.TempDir()}, &out, &out); code != 1 {
		t.Errorf("exit status %d:\n%s", code, &out)
	}
}

// The rounds are limited so that a fast machine does not reach seeds that nobody has tried.
func TestRoundsOfDamage(t *testing.T) {
	testkit.Slow(t)
	for _, rounds := range [][]string{
		{"-rounds", testkit.BriefOrLong("2", "20")}, {"-cold", "-rounds", testkit.BriefOrLong("1", "8")},
	} {
		var out bytes.Buffer
		args := append(rounds, "-bin", proc.Binary(t), "-seed", "1", "-dir", t.TempDir())
		if code := run(args, &out, &out); code != 0 {
			t.Errorf("exit status %d:\n%s", code, &out)
		}
	}
}
