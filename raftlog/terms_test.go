package raftlog

import (
	"testing"

	"ayder/test/testkit"
)

// A wrong term would make a follower cut its log, or keep what it must cut. To know none only costs a read.
func TestCommandTermsAgainstAModel(t *testing.T) {
	rng := testkit.Random(t)
	var c commandTerms
	log, term := []uint64{0}, uint64(1) // the terms of commands, and 0 for other entries
	for range 20000 {
		index := 1 + rng.Uint64N(uint64(len(log)))
		switch choice := rng.IntN(20); {
		case choice == 0 && len(log) > 5: // a read ends after its entry was cut off
			cuts, first := c.cuts.Load(), uint64(len(log)-1-rng.IntN(4))
			c.truncate(first)
			c.add(first, log[first], cuts)
			log = log[:first]
			term++
		case choice == 1:
			log = append(log, 0)
		case choice < 5 && index < uint64(len(log)) && log[index] != 0:
			c.add(index, log[index], c.cuts.Load())
		default:
			index = uint64(len(log))
			log = append(log, term)
			c.add(index, term, c.cuts.Load())
			if _, known := c.of(index); !known {
				t.Fatalf("the entry %d that was just stored is unknown", index)
			}
		}
		for _, i := range []uint64{index, uint64(len(log)), uint64(len(log) - rng.IntN(min(len(log), 8)))} {
			if got, known := c.of(i); known && (i >= uint64(len(log)) || got != log[i]) {
				t.Fatalf("entry %d of %d has term %d", i, len(log)-1, got)
			}
		}
		if len(c.runs) > termRunsMax {
			t.Fatal(len(c.runs), "runs")
		}
	}
}
