package plain

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

const (
	groupsPage         = 100    // groups in a list unless asked otherwise
	groupTopicsListed  = 64     // topics that a list names per group
	groupPartitionsMax = 10_000 // partitions in a group's description
)

type groupSummary struct {
	Group      string   `json:"group"`
	State      string   `json:"state"`
	Topics     []string `json:"topics"`
	Members    int      `json:"members"`
	Partitions int      `json:"partitions"`
	Lag        uint64   `json:"lag"`
}

// addTopic keeps the first few by name.
func (s *groupSummary) addTopic(name string) {
	if i, has := slices.BinarySearch(s.Topics, name); !has {
		s.Topics = slices.Insert(s.Topics, i, name)[:min(len(s.Topics)+1, groupTopicsListed)]
	}
}

// ListGroups names the groups that have committed in, or have members for, a topic that the token reaches.
func ListGroups(r *Request) (any, error) {
	type answer struct {
		OK        ok              `json:"ok"`
		Groups    []*groupSummary `json:"groups"`
		Count     int             `json:"count"`
		Truncated bool            `json:"truncated"`
		role
	}
	limit := r.number("limit", groupsPage)
	page := groupPage{after: r.Query["after"], most: limit + 1, groups: []*groupSummary{}}
	memberships, err := r.Positions("", func(p broker.Position) {
		if s := page.add(p.Group, p.Topic); s != nil {
			s.Partitions++
			s.Lag += p.Lag()
		}
	})
	for _, m := range memberships {
		for _, topic := range memberTopics(r, m) {
			page.add(m.Name(), topic)
		}
		if i, has := page.find(m.Name()); has {
			page.groups[i].State, page.groups[i].Members = groupState(m), len(m.Members())
		}
	}
	n := min(len(page.groups), limit)
	return answer{Groups: page.groups[:n], Count: n, Truncated: n < len(page.groups), role: r.role()}, err
}

// groupPage keeps the first groups behind a name. One that is pushed out never fits again, so no summary is partial.
type groupPage struct {
	after  string
	most   int
	groups []*groupSummary // by name
}

func (p *groupPage) find(group string) (int, bool) {
	return slices.BinarySearchFunc(p.groups, group, func(s *groupSummary, name string) int {
		return cmp.Compare(s.Group, name)
	})
}

// add notes that a group reads a topic. It returns the group's summary, or nil if that is not on the page.
func (p *groupPage) add(group, topic string) *groupSummary {
	if group <= p.after || len(p.groups) == p.most && group > p.groups[p.most-1].Group {
		return nil
	}
	i, has := p.find(group)
	if !has {
		s := &groupSummary{Group: group, State: groupState(nil)}
		p.groups = slices.Insert(p.groups, i, s)[:min(len(p.groups)+1, p.most)]
	}
	p.groups[i].addTopic(topic)
	return p.groups[i]
}

// memberTopics are the topics of each of a group's members that the token reaches.
func memberTopics(r *Request, m *engine.Membership) (topics []string) {
	for _, member := range m.Members() {
		topics = append(topics, member.Topics...)
	}
	return slices.DeleteFunc(topics, func(topic string) bool { return !r.Reaches(topic) })
}

// groupState says whether anybody is there, and whether partitions move.
func groupState(m *engine.Membership) string {
	switch {
	case m == nil:
		return "empty"
	case m.Moving():
		return "rebalancing"
	}
	return "stable"
}

type groupAnswer struct {
	OK         ok               `json:"ok"`
	Group      string           `json:"group"`
	State      string           `json:"state"`
	Generation *uint64          `json:"generation,omitempty"`
	Members    []groupMember    `json:"members"`
	Partitions []groupPartition `json:"partitions"`
	Lag        uint64           `json:"lag"`
	Truncated  bool             `json:"truncated"`
	role
}

type groupMember struct {
	Member    string   `json:"member"`
	SessionMs uint32   `json:"session_ms"`
	Topics    []string `json:"topics"`
	shares
}

type groupPartition struct {
	place
	Committed *uint64 `json:"committed_offset"`
	Earliest  uint64  `json:"earliest_offset"`
	Next      uint64  `json:"next_offset"`
	Lag       uint64  `json:"lag"`
	Member    *string `json:"member"`
}

// DescribeGroup tells how far a group is in every partition, and who its members are.
func DescribeGroup(r *Request) (any, error) {
	group := r.Path["group"]
	first := smallest[broker.Position]{most: groupPartitionsMax, compare: byPlace}
	memberships, err := r.Positions(group, first.add)
	if err != nil {
		return nil, err
	}
	var m *engine.Membership
	if len(memberships) > 0 && len(memberTopics(r, memberships[0])) > 0 { // else none of the token's business
		m = memberships[0]
	}
	if m == nil && first.total == 0 {
		return nil, problem.UnknownGroup.With("the group %q has committed nothing and has no members", group)
	}
	a := groupAnswer{
		Group: group, State: groupState(m), Members: []groupMember{}, Partitions: []groupPartition{},
		Truncated: first.total > first.most, role: r.role(),
	}
	if m != nil {
		a.Generation = new(m.Generation())
		for i, member := range m.Members() {
			a.Members = append(a.Members, groupMember{member.ID, member.SessionMs, member.Topics, sharesOf(m, i)})
		}
	}
	for _, p := range first.sorted() {
		stream, s := p.Partition.Stream(), p.Partition.Stats()
		row := groupPartition{place: place{p.Topic, stream.Partition}, Earliest: s.Floor, Next: s.Next, Lag: p.Lag()}
		if p.HasCommitted {
			row.Committed = r.committed(p.Committed)
		}
		if m != nil {
			row.Member = orNull(m.Owner(stream))
		}
		a.Partitions = append(a.Partitions, row)
		a.Lag += row.Lag
	}
	return a, nil
}

// committed is a committed offset as clients count.
func (r *Request) committed(offset uint64) *uint64 {
	if r.Server.CommitIsLast.Null(offset) {
		return nil
	}
	return new(r.Server.CommitIsLast.Out(offset))
}

func byPlace(a, b broker.Position) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic),
		cmp.Compare(a.Partition.Stream().Partition, b.Partition.Stream().Partition))
}

// DeleteGroup forgets all that a group has committed.
func DeleteGroup(r *Request) (any, error) {
	type answer struct {
		OK      ok   `json:"ok"`
		Deleted bool `json:"deleted"`
	}
	found, err := r.DeleteGroup(r.Path["group"])
	return answer{Deleted: found}, err
}

// ResetGroup sets what a group has committed in one partition of a topic, or in all.
func ResetGroup(r *Request) (any, error) {
	type partition struct {
		Partition uint32  `json:"partition"`
		Committed *uint64 `json:"committed_offset"`
	}
	type answer struct {
		OK         ok          `json:"ok"`
		Group      string      `json:"group"`
		Topic      string      `json:"topic"`
		Partitions []partition `json:"partitions"`
	}
	to, err := readReset(r)
	if err != nil {
		return nil, err
	}
	offsets, err := r.ResetGroup(to)
	a := answer{Group: to.Group, Topic: to.Topic}
	for _, n := range slices.Sorted(maps.Keys(offsets)) {
		a.Partitions = append(a.Partitions, partition{n, r.committed(offsets[n])})
	}
	return a, err
}

func readReset(r *Request) (to broker.Reset, err error) {
	var q struct {
		Topic     string          `json:"topic"`
		Partition *uint32         `json:"partition"`
		To        json.RawMessage `json:"to"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return to, err
	}
	var word string
	var at struct {
		Offset *uint64 `json:"offset"`
		TimeMs *uint64 `json:"ts_ms"`
	}
	isObject := json.Unmarshal(q.To, &word) != nil && wire.DecodeJSON(q.To, &at) == nil
	to = broker.Reset{Group: r.Path["group"], Topic: q.Topic, Partition: q.Partition}
	switch {
	case word == "earliest":
	case word == "latest":
		to.Offset = math.MaxUint64
	case !isObject || (at.Offset == nil) == (at.TimeMs == nil) || *cmp.Or(at.Offset, at.TimeMs) > math.MaxInt64:
		return to, problem.BadJSON.With(`to is "earliest", "latest", {"offset":n} or {"ts_ms":t}`)
	case at.Offset != nil:
		to.Offset, to.Exact = r.Server.CommitIsLast.In(*at.Offset), q.Partition != nil
	default:
		to.TimeMs = at.TimeMs
	}
	return to, r.CheckTopic([]byte(q.Topic))
}
