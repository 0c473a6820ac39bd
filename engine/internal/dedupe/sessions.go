package dedupe

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/internal/record"
)

// Limits of sessions.
const (
	SessionMs      = 3_600_000 // for which a silent session is remembered
	SessionLiveMs  = 60_000    // for which its client may well be retrying
	SessionNameMin = 12        // bytes; clients do not agree on names, so a short one would soon be another's
	SessionNameMax = 64
	VisitSteps     = 256 // sessions that Each visits without releasing the lock

	sessionBytes = 160 // of heap for a session with one result, and its place in the map
	shrinkMax    = 4096
)

// trimmedCheck is the Check of a call whose results were dropped. No key has it, and it replaces any other, so that
// call counts as superseded. Earlier versions come to the same verdict if they find it in a checkpoint.
const trimmedCheck = math.MaxUint32

// Call is an idempotency key of the form SESSION.NUMBER or SESSION.NUMBER.ANYTHING.
type Call struct {
	Session Hash
	Number  uint64
	Check   uint32 // of the whole key: copies of a process may give different calls the same number
}

// ParseCall reports whether key has that form.
func ParseCall(key []byte) (name []byte, number uint64, ok bool) {
	const digitsMax = 19 // which cannot overflow
	name, rest, _ := bytes.Cut(key, []byte("."))
	digits, _, _ := bytes.Cut(rest, []byte("."))
	if len(name) < SessionNameMin || len(name) > SessionNameMax || len(digits) == 0 || len(digits) > digitsMax {
		return nil, 0, false
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			return nil, 0, false
		}
		number = number*10 + uint64(c-'0')
	}
	return name, number, true
}

// CallOf returns the call of a key whose hash is h.
func CallOf(key []byte, h Hash) (Call, bool) {
	name, number, ok := ParseCall(key)
	if !ok {
		return Call{}, false
	}
	return Call{Sum(name), number, min(uint32(h[0]), trimmedCheck-1)}, true
}

// replaces orders the calls of a session totally, so it does not matter in which order the shards apply them.
func (c *Call) replaces(other *Call) bool {
	return c.Number > other.Number || (c.Number == other.Number && c.Check > other.Check)
}

// Trimmed reports whether c stands for a call whose results were dropped.
func (c *Call) Trimmed() bool { return c.Check == trimmedCheck }

// Session is a client's last call.
type Session struct {
	Call
	TimeMs  uint64 // of its last frame
	Results Results

	older, newer *Session
}

func (s *Session) bytes() int64 { return sessionBytes + int64(cap(s.Results.packed)) }

// Verdict is what a session says about a call.
type Verdict uint8

// The verdicts.
const (
	Unknown    Verdict = iota // the call is new to the stream, unless a session has been forgotten since it was sent
	New                       // the session's last call is an earlier one
	Stored                    // it is the last call, and has a result in the stream
	Superseded                // the session has gone on to another call or was trimmed, so nobody knows
)

// Sessions remembers the last call of each session. Any goroutine may use it.
//
// All shards share it. With a table in each partition, a client would take memory in all that it has ever written to.
// The session that has been silent for longest goes first, after SessionMs or when they take more than BytesMax. Only
// the time of its last call stays, as ForgottenMs, so a retry can be refused instead of being stored again.
//
// That puts the retries of all unknown sessions in doubt. So while results take more than half of BytesMax, the oldest
// sessions are only trimmed: they lose their results and keep their number, which puts just that one call in doubt.
type Sessions struct {
	BytesMax   int64
	ResultsMax int // of one call

	mu             sync.Mutex
	byName         map[Hash]*Session
	peak           int // of byName, which never shrinks by itself
	oldest, newest *Session
	nextToTrim     *Session // no older one has packed results; nil if none has

	// A retry asks for one partition after the other, so the results that were unpacked last are kept.
	unpacked   []Result
	unpackedOf *Session

	// These change under mu.
	count, bytes, evicted      atomic.Int64
	forgottenMs, liveEvictedMs atomic.Uint64
}

// Len returns the number of sessions, including expired ones that were not dropped yet.
func (t *Sessions) Len() int64 { return t.count.Load() }

// Bytes is about how much heap they take.
func (t *Sessions) Bytes() int64 { return t.bytes.Load() }

// Evicted counts the sessions that were trimmed or forgotten for lack of memory.
func (t *Sessions) Evicted() int64 { return t.evicted.Load() }

// LiveEvictedMs is when that last happened to a session within SessionLiveMs of its call, or 0.
func (t *Sessions) LiveEvictedMs() uint64 { return t.liveEvictedMs.Load() }

// ForgottenMs is the time of the latest call that was forgotten with its session, or 0. Ask for it after Judge.
func (t *Sessions) ForgottenMs() uint64 { return t.forgottenMs.Load() }

// Forget raises ForgottenMs.
func (t *Sessions) Forget(timeMs uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgottenMs.Store(max(t.forgottenMs.Load(), timeMs))
}

// Judge looks for an earlier attempt of a call in a stream.
func (t *Sessions) Judge(c Call, stream record.Stream) (Result, Verdict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byName[c.Session]
	switch {
	case s == nil:
		return Result{}, Unknown
	case c.Number > s.Number && s.TimeMs <= t.forgottenMs.Load():
		// Replay, or a shard that lags, may have brought a forgotten session back with a call before its last.
		return Result{}, Unknown
	case c.Number > s.Number:
		return Result{}, New
	case c != s.Call:
		return Result{}, Superseded
	}
	results := t.unpack(s)
	for _, r := range results {
		if r.Stream == stream {
			return r, Stored
		}
	}
	if len(results) >= t.ResultsMax {
		return Result{}, Superseded
	}
	return Result{}, Unknown
}

func (t *Sessions) unpack(s *Session) []Result {
	if t.unpackedOf != s {
		t.unpacked, t.unpackedOf = s.Results.AppendTo(t.unpacked[:0]), s
	}
	return t.unpacked
}

// IsLast reports whether c is the last call of its session, and has a result in a topic.
func (t *Sessions) IsLast(c Call, topic uint32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byName[c.Session]
	inTopic := func(r Result) bool { return r.Stream.Topic == topic }
	return s != nil && s.Call == c && (inTopic(s.Results.first) || slices.ContainsFunc(t.unpack(s), inTopic))
}

// Put notes a result of a call, unless the session has gone on to a later one.
func (t *Sessions) Put(c Call, r Result, timeMs uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byName[c.Session]
	if s != nil && Expired(s.TimeMs, timeMs, SessionMs) { // so that it makes no difference whether Expire came first
		t.drop(s)
		s = nil
	}
	switch {
	case s == nil:
		s = t.open(c)
		s.Results.reset(r)
	case c.replaces(&s.Call):
		t.unlink(s)
		s.Call = c
		s.TimeMs = 0
		s.Results.reset(r)
	case c == s.Call && !c.Trimmed():
		t.unlink(s)
		s.Results.add(r)
	default:
		return
	}
	s.TimeMs = max(s.TimeMs, timeMs)
	t.link(s)
	for t.bytes.Load() > t.BytesMax && t.oldest != s {
		t.evict(timeMs)
	}
}

// evict trims or drops one session other than the newest.
func (t *Sessions) evict(nowMs uint64) {
	if t.Bytes()-t.Len()*sessionBytes > t.BytesMax/2 {
		for cap(t.nextToTrim.Results.packed) == 0 {
			t.nextToTrim = t.nextToTrim.newer
		}
		if t.nextToTrim != t.newest {
			t.trim(t.nextToTrim, nowMs)
			return
		}
	}
	t.noteEviction(t.oldest, nowMs)
	t.drop(t.oldest)
}

func (t *Sessions) trim(s *Session, nowMs uint64) {
	if len(s.Results.packed) > 0 { // otherwise only spare capacity goes
		t.noteEviction(s, nowMs)
		s.Check, s.Results.first = trimmedCheck, Result{}
	}
	t.bytes.Add(sessionBytes - s.bytes())
	s.Results.packed = nil
}

func (t *Sessions) noteEviction(s *Session, nowMs uint64) {
	if !s.Trimmed() {
		t.evicted.Add(1)
	}
	if !Expired(s.TimeMs, nowMs, SessionLiveMs) {
		t.liveEvictedMs.Store(max(t.liveEvictedMs.Load(), nowMs))
	}
}

// Expire drops up to n sessions that have expired at nowMs.
func (t *Sessions) Expire(nowMs uint64, n int) {
	if t.Len() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for ; n > 0 && t.oldest != nil && Expired(t.oldest.TimeMs, nowMs, SessionMs); n-- {
		t.drop(t.oldest)
	}
	if left := len(t.byName); left <= shrinkMax && left < t.peak/8 {
		small := make(map[Hash]*Session, left)
		maps.Copy(small, t.byName)
		t.byName, t.peak = small, left
	}
}

// Each calls visit for the sessions, in no order and under the lock, and now and then rest without it. Sessions may
// change meanwhile, and one that is added may be left out.
func (t *Sessions) Each(visit func(*Session), rest func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	steps := 0
	for _, s := range t.byName {
		visit(s)
		steps += 1 + len(s.Results.packed)/8
		if steps >= VisitSteps {
			steps = 0
			t.mu.Unlock()
			rest()
			t.mu.Lock()
		}
	}
}

func (t *Sessions) open(c Call) *Session {
	if t.byName == nil {
		t.byName = map[Hash]*Session{}
	}
	s := &Session{Call: c}
	t.byName[c.Session] = s
	t.peak = max(t.peak, len(t.byName))
	t.count.Add(1)
	return s
}

func (t *Sessions) drop(s *Session) {
	t.unlink(s)
	delete(t.byName, s.Session)
	t.count.Add(-1)
	t.forgottenMs.Store(max(t.forgottenMs.Load(), s.TimeMs))
}

// link makes s the newest.
func (t *Sessions) link(s *Session) {
	s.older, s.newer = t.newest, nil
	if t.newest == nil {
		t.oldest = s
	} else {
		t.newest.newer = s
	}
	t.newest = s
	if t.nextToTrim == nil && cap(s.Results.packed) > 0 {
		t.nextToTrim = s
	}
	t.bytes.Add(s.bytes())
}

func (t *Sessions) unlink(s *Session) {
	if t.nextToTrim == s {
		t.nextToTrim = s.newer
	}
	if t.unpackedOf == s {
		t.unpackedOf = nil
	}
	if s.older == nil {
		t.oldest = s.newer
	} else {
		s.older.newer = s.newer
	}
	if s.newer == nil {
		t.newest = s.older
	} else {
		s.newer.older = s.older
	}
	s.older, s.newer = nil, nil
	t.bytes.Add(-s.bytes())
}
