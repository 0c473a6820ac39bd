package link

import (
	"math"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// Status is a link and how it is doing. Only the leader knows it.
type Status struct {
	State         string `json:"state"` // running, paused, waiting, blocked or diverged
	Reason        string `json:"reason,omitempty"`
	Warning       string `json:"warning,omitempty"` // what is probably not as meant, though the link goes on
	Lag           uint64 `json:"lag"`
	Lost          uint64 `json:"lost"`
	LastContactMs uint64 `json:"last_contact_ms,omitempty"`
	Name          string `json:"name"`
	Spec
}

// Status describes a link.
func (s *Service) Status(b *broker.Broker, d *engine.Definition) Status {
	l, runner := s.linkOf(b.Engine(), d), b.RunnerStatus(d)
	known := l.known()
	st := Status{State: string(runner.State), Reason: runner.Reason, LastContactMs: runner.LastSuccessMs}
	st.Name, st.Spec = d.Name, l.Spec
	st.Lag, st.Lost = l.lagAndLost(known)
	st.Warning = joinWarnings(l.LastingWarning, known.warning)
	switch {
	case known.otherSource:
		st.State, st.Reason = "diverged", errOtherSource.Error()
	case l.Diverged != nil:
		st.State, st.Reason = "diverged", l.divergence()
	case known.blocked != nil:
		st.State, st.Reason = "blocked", known.blocked.Error()
	case runner.State == broker.RunnerFailing:
		st.State = "waiting"
	case known.positions == nil && !l.Paused:
		st.State, st.Reason = "waiting", l.Remote+": no contact yet"
	}
	return st
}

// lagAndLost counts what is left to copy, and what never will be. Until the destination has been heard, all that the
// source holds may be left, and what it has deleted may have been copied.
func (l *link) lagAndLost(known progress) (lag, lost uint64) {
	n := max(len(known.ranges), len(l.Start), len(l.Reached))
	stored, ranges := make([]Position, n), make([]Range, n)
	copy(ranges, known.ranges)
	copy(stored, known.positions)
	copy(stored, l.Reached)
	for i, at := range l.adjusted(stored) {
		held := ranges[i]
		lag += held.Next - min(max(at.Next, held.Earliest), held.Next)
		if known.positions != nil {
			at = at.skipTo(held.Earliest)
		}
		lost += at.Lost
	}
	return lag, lost
}

// Needs implements engine.Needs for the links that push t. Each needs the last message that it has copied too, by which
// it recognises its position.
func (s *Service) Needs(e *engine.Engine, t *engine.Topic) [][]uint64 {
	all := s.pushed(e, t)
	for _, offsets := range all {
		for i := range offsets {
			offsets[i] -= min(offsets[i], 1)
		}
	}
	return all
}

// Unsent is the first offset of a partition that some link has yet to push, or the largest number. Only the leader
// knows how far a link has come. Any goroutine may ask.
func (s *Service) Unsent(e *engine.Engine, of record.Stream) uint64 {
	first := uint64(math.MaxUint64)
	if t := e.TopicByID(of.Topic); t != nil && of.Partition < t.Partitions() {
		for _, offsets := range s.pushed(e, t) {
			first = min(first, offsets[of.Partition])
		}
	}
	return first
}

// pushed returns each partition's next offset, for each link that pushes t. It is 0 while the position is unknown.
func (s *Service) pushed(e *engine.Engine, t *engine.Topic) (all [][]uint64) {
	for _, d := range e.Definitions().All() {
		if d.Kind != Kind || d.Topic != t.Name() || s.linkOf(e, d).Push == "" {
			continue
		}
		offsets := make([]uint64, t.Partitions())
		if l := s.linkOf(e, d); l.Source.Topic == t.ID() {
			copy(offsets, offsetsOf(l.known().positions))
		}
		all = append(all, offsets)
	}
	return all
}
