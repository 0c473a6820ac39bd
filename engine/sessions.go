package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"ayder/engine/internal/dedupe"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// sessionKind is the last calls of clients' sessions (docs/decisions/0038). A call is an idempotency key, in flight and
// in the log, with a flag. Only where it is remembered differs: in Engine.sessions, and not in a window.
var sessionKind = stateKind{
	name:               "sessions",
	sections:           noSections,
	rollback:           nothingInFlight,
	survivesLogFailure: true,
	dropDeleted:        nothingToDrop,
	checkpoint:         &extension{sessionsTag, captureSessions, restoreSessions},
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

const sessionsTag = optionalTagMin

// The lengths of a session's name.
const (
	SessionNameMin = dedupe.SessionNameMin
	SessionNameMax = dedupe.SessionNameMax
)

// ErrSuperseded refuses a call whose session has gone on to another.
var ErrSuperseded = errors.New("the session has gone on to another call")

// requestStream stands for the atomic requests among a session's results. It belongs to the catalogue's shard.
var requestStream record.Stream

// IsCall reports whether an idempotency key has the form of a session's call.
func IsCall(key []byte) bool {
	_, _, ok := dedupe.ParseCall(key)
	return ok
}

// SessionStats are the figures of sessions.
type SessionStats struct {
	Count, Bytes, Evicted int64
	LiveEvictedMs         uint64 // when a session was last evicted within a minute of its call, or 0
}

// Sessions may be called from any goroutine.
func (e *Engine) Sessions() SessionStats {
	return SessionStats{e.sessions.Len(), e.sessions.Bytes(), e.sessions.Evicted(), e.sessions.LiveEvictedMs()}
}

// Attempt is what is known of the earlier attempts of a call.
type Attempt struct {
	First Append // if it is a Duplicate, there was one

	// If not 0, calls up to this time are forgotten, and this one may be among them.
	ForgottenMs uint64
}

// FindCall looks for an earlier attempt of a session's call in p. Other loops change the session too, so a second look
// may find less: pass First on in the ProduceOptions. Errors: ErrSuperseded.
func (s *Shard) FindCall(p *Partition, key []byte, nowMs uint64) (Attempt, error) {
	s.mustOwn(p)
	h := s.keys.hash(key)
	if first, ok := s.keys.find(p, h, nowMs); ok {
		return Attempt{First: first}, nil
	}
	return s.engine.findCall(p.stream, key, h)
}

// FindCall is that of a shard, for an atomic request whose key Find does not know. First.Offset is its frame's index.
func (ks *RequestKeys) FindCall(key []byte) (Attempt, error) {
	return ks.engine.findCall(requestStream, key, dedupe.Sum(key))
}

func (e *Engine) findCall(stream record.Stream, key []byte, h dedupe.Hash) (Attempt, error) {
	c, ok := dedupe.CallOf(key, h)
	if !ok {
		return Attempt{}, nil
	}
	switch r, verdict := e.sessions.Judge(c, stream); verdict {
	case dedupe.Stored:
		return Attempt{First: Append{Offset: r.First, Count: r.Count, Duplicate: true}}, nil
	case dedupe.Superseded:
		return Attempt{}, ErrSuperseded
	case dedupe.Unknown:
		return Attempt{ForgottenMs: max(e.sessions.ForgottenMs(), e.keyBudget.DroppedCallMs())}, nil
	}
	return Attempt{ForgottenMs: e.keyBudget.DroppedCallMs()}, nil
}

// LocateCall reports whether a session's call is in flight in t, or is committed there and still its session's last. In
// the first case it returns a partition that has it, of the given shard if one has. Any goroutine may ask.
func (t *Topic) LocateCall(key []byte, shard int) (inFlight *Partition, found bool) {
	h, sessions := dedupe.Sum(key), &t.partitions[0].owner.engine.sessions
	c, _ := dedupe.CallOf(key, h)
	if sessions.IsLast(c, t.id) {
		return nil, true
	}
	for _, p := range t.partitions {
		if (inFlight == nil || p.Shard() == shard) && p.owner.keys.isPending(pendingKey{p.stream, h}) {
			inFlight = p
			if p.Shard() == shard {
				break
			}
		}
	}
	// A call that is applied meanwhile is in its session before it ceases to be pending.
	return inFlight, inFlight != nil || sessions.IsLast(c, t.id)
}

// storedCall finds a key that is the last call of a session. Its retry may come as an ordinary key, through a proxy
// that drops the header.
func (e *Engine) storedCall(stream record.Stream, key []byte, h dedupe.Hash) (Append, bool) {
	if e.sessions.Len() == 0 {
		return Append{}, false
	}
	a, _ := e.findCall(stream, key, h)
	return a.First, a.First.Duplicate
}

// putCall remembers a key of a section in its session, and reports whether it has. Without the flag, a call stays an
// ordinary key, as earlier releases have logged some. Its retry must be refused once a limit may have dropped it.
func (e *Engine) putCall(key []byte, flagged bool, k dedupe.Entry, sec *section) bool {
	if !flagged {
		if IsCall(key) {
			e.keyBudget.NoteCall(k.TimeMs)
		}
		return false
	}
	c, ok := dedupe.CallOf(key, k.Hash)
	if ok {
		e.sessions.Put(c, dedupe.Result{Stream: sec.Stream, First: k.First, Count: k.Count, Index: sec.index}, k.TimeMs)
	}
	return ok
}

// noteRestoredCalls is called after a checkpoint was loaded. That has only the hashes of keys, so any of them may be a
// call, unless sessions were in use by then.
func (e *Engine) noteRestoredCalls() {
	if e.sessions.Len() == 0 && e.sessions.ForgottenMs() == 0 {
		e.keyBudget.NoteCall(e.shards[CatalogueShard].timeMs)
	}
}

// capturedSession is a copy of a session. Its results stay packed, or a checkpoint would take many times their memory.
type capturedSession struct {
	dedupe.Call
	results dedupe.Results
	timeMs  uint64
}

// captureSessions copies nothing on the loop. Its encoder takes the results that the shard had applied by now, from
// the sessions as they are by then. A session that has gone on meanwhile is left to the replay of its later call.
//
//	extension 128  forgotten_ms varint | to the end, oldest first: session 16 | number varint | check u32 |
//	               time_ms varint | results varint | × ( topic | partition | first | count, all varints )
//
// Each time_ms is relative to the one before.
func captureSessions(c *Capture) encoder {
	applied := uint64(math.MaxUint64)
	if c.owner != nil {
		applied = c.owner.LastApplied()
	}
	return func(dst []byte) []byte {
		sessions, forgottenMs := c.copySessions(applied)
		if len(sessions) == 0 && forgottenMs == 0 {
			return dst
		}
		dst = appendUvarints(dst, forgottenMs)
		var results []dedupe.Result
		timeMs := uint64(0)
		for _, s := range sessions {
			results = c.ownResults(results, &s, applied)
			slices.SortFunc(results, func(a, b dedupe.Result) int {
				c.encoding.step()
				return cmp.Or(cmp.Compare(a.Stream.Topic, b.Stream.Topic),
					cmp.Compare(a.Stream.Partition, b.Stream.Partition))
			})
			le := binary.LittleEndian
			dst = le.AppendUint64(le.AppendUint64(dst, s.Session[0]), s.Session[1])
			dst = le.AppendUint32(appendUvarints(dst, s.Number), s.Check)
			dst = appendUvarints(dst, s.timeMs-timeMs, uint64(len(results)))
			for _, r := range results {
				dst = appendUvarints(dst, uint64(r.Stream.Topic), uint64(r.Stream.Partition), r.First, uint64(r.Count))
				dst = c.encoding.appended(dst)
			}
			timeMs = s.timeMs
		}
		return dst
	}
}

// ownResults unpacks into buffer the results of s that belong to the capture, up to a frame. A trimmed session belongs
// to every capture, because another shard's may have been encoded before, with a part of the results.
func (c *Capture) ownResults(buffer []dedupe.Result, s *capturedSession, applied uint64) []dedupe.Result {
	return slices.DeleteFunc(s.results.AppendTo(buffer[:0]), func(r dedupe.Result) bool {
		return !s.Trimmed() && (r.Index > applied || !c.includes(c.engine.shards[c.engine.ShardOf(r.Stream)]))
	})
}

// copySessions returns the sessions that have ownResults, oldest first, and the time up to which sessions are forgotten
// or left out as expired.
func (c *Capture) copySessions(applied uint64) (sessions []capturedSession, forgottenMs uint64) {
	var results []dedupe.Result
	visit := func(s *dedupe.Session) {
		if dedupe.Expired(s.TimeMs, c.timeMs, dedupe.SessionMs) {
			forgottenMs = max(forgottenMs, s.TimeMs)
			return
		}
		captured := capturedSession{s.Call, s.Results, s.TimeMs}
		if results = c.ownResults(results, &captured, applied); len(results) > 0 {
			captured.results = s.Results.Clone()
			sessions = append(sessions, captured)
		}
	}
	// The slice grows here, so that no loop waits for the lock while it is copied.
	makeRoom := func() {
		sessions = slices.Grow(sessions, dedupe.VisitSteps)
		c.encoding.step()
	}
	c.engine.sessions.Each(visit, makeRoom)
	slices.SortFunc(sessions, func(a, b capturedSession) int {
		c.encoding.step()
		return cmp.Or(cmp.Compare(a.timeMs, b.timeMs), slices.Compare(a.Session[:], b.Session[:]))
	})
	return sessions, max(forgottenMs, c.engine.sessions.ForgottenMs())
}

func restoreSessions(e *Engine, d *codec.Reader) error {
	e.sessions.Forget(d.Uvarint())
	for timeMs := uint64(0); d.Len() > 0; {
		c := dedupe.Call{Session: dedupe.Hash{d.Uint64(), d.Uint64()}, Number: d.Uvarint(), Check: d.Uint32()}
		later, results := d.Uvarint(), d.Uvarint()
		d.Require(timeMs+later >= timeMs && results > 0)
		timeMs += later
		for ; results > 0 && !d.Failed(); results-- {
			stream := record.Stream{Topic: uint32(d.Uvarint()), Partition: uint32(d.Uvarint())}
			r := dedupe.Result{Stream: stream, First: d.Uvarint(), Count: uint32(d.Uvarint())}
			p := e.Partition(stream)
			d.Require(p == nil || (r.Count > 0 && r.First <= p.Next() && uint64(r.Count) <= p.Next()-r.First))
			if !d.Failed() {
				e.sessions.Put(c, r, timeMs)
			}
		}
	}
	if d.Failed() {
		return fmt.Errorf("sessions: %w", record.ErrMalformed)
	}
	return nil
}
