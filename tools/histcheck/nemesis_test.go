package main

import (
	"strings"
	"sync"
	"testing"
)

// Two tracks that strike at the same moment share the output. The race detector judges.
func TestTracksShareTheOutput(t *testing.T) {
	var out strings.Builder
	n := &nemesis{out: &out, made: map[faultKind]int{}}
	var tracks sync.WaitGroup
	for range 2 {
		tracks.Go(func() { n.note(step{kind: faultKill}, "n1") })
	}
	tracks.Wait()
	if lines := strings.Count(out.String(), "\n"); lines != 2 || n.made[faultKill] != 2 {
		t.Errorf("%d lines, made %v", lines, n.made)
	}
}
