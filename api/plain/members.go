package plain

import (
	"encoding/json"
	"math"
	"slices"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// sessionMsDefault is how long a member may stay silent unless it says otherwise.
const sessionMsDefault = 10_000

// place names a partition.
type place struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
}

// shares are a member's partitions.
type shares struct {
	Assigned []place `json:"assigned"` // that it may handle
	Revoked  []place `json:"revoked"`  // that it must stop handling before it acknowledges this generation
}

// lists reports whether an answer has another entry about a member's topic, and counts that against those that are
// left. A member of Kafka's may name anything, and any number of times.
func (r *Request) lists(topic string, left *int) bool {
	if !engine.ValidName(topic) || !r.CanAccess(topic) {
		return false
	}
	*left--
	return *left >= 0
}

// sharesOf lists a member's partitions.
func (r *Request) sharesOf(each func(func(topic string, partition uint32, kept bool)), left *int) shares {
	s := shares{[]place{}, []place{}}
	each(func(topic string, partition uint32, kept bool) {
		list := &s.Revoked
		if kept {
			list = &s.Assigned
		}
		if r.lists(topic, left) {
			*list = append(*list, place{topic, partition})
		}
	})
	return s
}

type joinRequest struct {
	Member    *string         `json:"member"`
	Topics    []string        `json:"topics"`
	Pattern   *string         `json:"pattern"`
	SessionMs *uint64         `json:"session_ms"`
	Start     json.RawMessage `json:"start"`
}

// JoinGroup makes the caller a member. It is idempotent.
func JoinGroup(r *Request) (any, error) {
	type answer struct {
		OK          ok     `json:"ok"`
		Group       string `json:"group"`
		Member      string `json:"member"`
		SessionMs   uint32 `json:"session_ms"`
		HeartbeatMs uint64 `json:"heartbeat_ms"`
		Generation  uint64 `json:"generation"`
		shares
		Warning string `json:"warning,omitempty"`
	}
	var q joinRequest
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	m, err := q.check(r)
	if err != nil {
		return nil, err
	}
	if err := q.start(r, &m); err != nil {
		return nil, err
	}
	a, err := r.Join(r.Path["group"], m)
	if err != nil {
		return nil, err
	}
	return answer{
		Group: a.Group.Name(), Member: a.Member.Name(), SessionMs: a.Member.SessionMs, HeartbeatMs: a.HeartbeatMs(),
		Generation: a.Group.Generation(), shares: r.sharesOf(a.Shares, new(groupSharesMax)),
		Warning: r.hintIfUnmatched(m.Pattern),
	}, nil
}

// start gives a new group its offsets. The beginning needs none.
func (q *joinRequest) start(r *Request, m *engine.Member) error {
	if q.Start == nil {
		return nil
	}
	to := broker.Reset{Group: r.Path["group"]}
	var word string
	var at struct {
		TimeMs *uint64 `json:"ts_ms"`
	}
	isObject := json.Unmarshal(q.Start, &word) != nil && wire.DecodeJSON(q.Start, &at) == nil
	switch {
	case word == "earliest":
		return nil
	case word == "latest":
		to.Offset = math.MaxUint64
	case !isObject || at.TimeMs == nil || *at.TimeMs > math.MaxInt64:
		return problem.BadJSON.With(`start must be "earliest", "latest" or {"ts_ms":t}`)
	default:
		to.TimeMs = at.TimeMs
	}
	if to.Pattern = m.Pattern; to.Pattern != nil {
		return r.StartGroup(to)
	}
	for _, to.Topic = range m.Topics {
		if err := r.StartGroup(to); err != nil {
			return err
		}
	}
	return nil
}

// check parses a member from the request; its ID is empty if the server is to assign one.
func (q *joinRequest) check(r *Request) (m engine.Member, err error) {
	m.SessionMs = sessionMsDefault
	if q.SessionMs != nil {
		if *q.SessionMs < engine.SessionMsMin || *q.SessionMs > engine.SessionMsMax {
			return m, problem.BadJSON.With("session_ms must be from %d to %d", engine.SessionMsMin, engine.SessionMsMax)
		}
		m.SessionMs = uint32(*q.SessionMs)
	}
	if q.Member != nil {
		if m.ID = *q.Member; !engine.ValidName(m.ID) {
			return m, wire.ErrBadMemberID
		}
	}
	if q.Pattern != nil {
		if len(q.Topics) > 0 {
			return m, problem.BadJSON.With("give either topics or a pattern")
		}
		m.Pattern, err = r.Pattern(*q.Pattern)
		return m, err
	}
	if len(q.Topics) < 1 || len(q.Topics) > engine.GroupTopicsMax {
		return m, problem.BadJSON.With("topics must be a list of 1 to %d names; for more, give a pattern",
			engine.GroupTopicsMax)
	}
	m.Topics = slices.Clone(q.Topics)
	slices.Sort(m.Topics)
	for i, name := range m.Topics {
		if err := r.CheckTopic([]byte(name)); err != nil {
			return m, err
		}
		if i > 0 && m.Topics[i-1] == name {
			return m, problem.BadJSON.With("topic %q occurs twice", name)
		}
	}
	return m, nil
}

// LeaveGroup removes the caller from the group. It succeeds for a non-member too.
func LeaveGroup(r *Request) (any, error) {
	var q struct {
		Member string `json:"member"`
	}
	type answer struct {
		OK ok `json:"ok"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	if !engine.ValidName(q.Member) {
		return nil, wire.ErrBadMemberID
	}
	return answer{}, r.Leave(r.Path["group"], q.Member)
}
