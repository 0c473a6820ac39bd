package maintenance

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"ayder/aof"
)

// Scrubbing reads the checkpoints and all sealed segments once a day, so that damage is found while there still is
// another copy: on another node (raftlog/refill.go), or in a backup. The segments of a round are spread over its day.
//
// A start verifies a few segments at once, which is all of a small log. Its round begins at a random segment. So a
// server that restarts often neither reads everything each time, nor always the same part, and nothing has to be
// remembered.

const (
	scrubPollInterval = time.Second
	scrubPeriod       = 24 * time.Hour
	offerPauseFactor  = 10        // times as long as verifying a follower's files has taken, until it is done again
	scrubStartBytes   = 256 << 20 // of segments that a start verifies without spreading them
)

// scrubber belongs to one goroutine. Its times are those of Clock.Every.
type scrubber struct {
	m         *Maintainer
	began     time.Time // of the round; zero before the first
	segments  []uint64  // of the round, by first index
	done      int       // how many of them
	dueAtOnce int
	offerAt   time.Time // from when a follower's files may be verified again
}

// tick verifies what is due.
func (s *scrubber) tick(now time.Time) {
	if s.began.IsZero() {
		s.beginRound(now)
		s.dueAtOnce = int(max(1, scrubStartBytes/s.m.SegmentBytes))
	} else if s.done == len(s.segments) && now.Sub(s.began) >= scrubPeriod {
		s.beginRound(now)
	}
	s.verifyFailedOffer(now)
	due := s.dueAtOnce + int(float64(len(s.segments))*float64(now.Sub(s.began))/float64(scrubPeriod))
	for s.done < min(due, len(s.segments)) && s.m.lifetime.Err() == nil {
		s.verify(s.segments[s.done])
		s.done++
		s.verifyFailedOffer(now)
	}
}

func (s *scrubber) verifyFailedOffer(now time.Time) {
	if !now.Before(s.offerAt) && s.m.offerFailed.Swap(false) {
		began := time.Now()
		s.verifyCatchUpFiles()
		s.offerAt = now.Add(offerPauseFactor * time.Since(began))
	}
}

func (s *scrubber) rest() time.Duration { return scrubPeriod / time.Duration(len(s.segments)+1) }

// verify reads a segment. The log itself reports and marks a damaged one.
func (s *scrubber) verify(first uint64) (damaged bool) {
	err := s.m.Log.Verify(first)
	damaged = errors.Is(err, aof.ErrDamaged)
	if err != nil && !damaged {
		s.m.Logger.Warn("cannot verify a segment", "error", err)
	}
	return damaged
}

// verifyCatchUpFiles reads what a follower cannot start without: the checkpoint, and the segments from there on. That
// cannot wait for its time of day, because nothing may be committed until the follower is back. A later checkpoint
// makes a damaged segment one that the follower can refill.
func (s *scrubber) verifyCatchUpFiles() {
	m := s.m
	s.verifyCheckpoints()
	for _, first := range slices.Backward(m.Log.Verifiable()) {
		if s.verify(first) {
			m.Node.Checkpoint(m.Node.Applied())
			return
		}
		if first <= m.Node.Checkpoints().Newest {
			return
		}
	}
}

func (s *scrubber) beginRound(now time.Time) {
	all := s.m.Log.Verifiable()
	at := rand.IntN(len(all) + 1)
	if len(s.segments) > 0 { // where the last round began, so that each segment keeps its time of day
		at, _ = slices.BinarySearch(all, s.segments[0])
	}
	s.segments = slices.Concat(all[at:], all[:at])
	s.began = now
	s.done = 0
	s.dueAtOnce = 0
	s.verifyCheckpoints()
}

// verifyCheckpoints replaces the damaged ones. The present state will do for an earlier index, because replay skips
// what a checkpoint has already.
func (s *scrubber) verifyCheckpoints() {
	m := s.m
	damaged, err := m.Log.VerifyCheckpoints()
	if err != nil {
		m.Logger.Warn("cannot verify the checkpoints", "error", err)
	}
	for _, index := range damaged {
		m.Logger.Error("a checkpoint is damaged: writing it again", "index", index)
		if m.Cluster != nil && m.Node.Applied() < index {
			continue // the start has skipped it, and later ones will take its place
		}
		m.Node.RewriteCheckpoint(index)
	}
}
