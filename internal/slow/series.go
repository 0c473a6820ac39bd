package slow

import (
	"sync"
	"time"
)

// series is the last run of one kind of event without a long pause. It is for trouble that the times of most requests
// do not show.
type series struct {
	mu            sync.Mutex
	first, latest int64
	count         int64
	reason        string // of the latest
}

// Series is a minute or more, until about now, in which something has kept happening.
type Series struct {
	Covers time.Duration
	Count  int64
	Reason string // of the latest, if it has any
}

func (s *series) add(at int64, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count == 0 || at-s.latest > seriesGapNs {
		s.first, s.count = at, 0
	}
	s.latest, s.reason = max(s.latest, at), reason
	s.count++
}

func (s *series) lasting(now int64) (Series, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest-s.first < minuteNs || now-s.latest > seriesGapNs {
		return Series{}, false
	}
	return Series{Covers: time.Duration(now - s.first), Count: s.count, Reason: s.reason}, true
}

// Refused notes that a request was refused for overload.
func (rec *Recorder) Refused(at int64, reason string) { rec.log.refusals.add(at, reason) }

// Refusals reports whether the node keeps refusing requests for overload. It does not block.
func (l *Log) Refusals() (Series, bool) { return l.refusals.lasting(l.o.Now()) }

// Elections reports whether LeaderChanged keeps being called. It does not block.
func (l *Log) Elections() (Series, bool) { return l.elections.lasting(l.o.Now()) }
