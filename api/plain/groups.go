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

	groupSharesMax = engine.GroupTopicsMax * engine.TopicPartitionsMax // partitions, and topics, in its members' lists
)

type groupSummary struct {
	Group      string   `json:"group"`
	State      string   `json:"state"`
	Patterns   []string `json:"patterns,omitempty"`
	Topics     []string `json:"topics"`
	Members    int      `json:"members"`
	Partitions int      `json:"partitions"`
	backlog
}

// backlog is what a group has yet to read, and what it never will.
type backlog struct {
	Lag    uint64 `json:"lag"`
	Lost   uint64 `json:"lost"`
	AtRisk uint64 `json:"at_risk"`
}

func (b *backlog) add(lag uint64, p *broker.Position) {
	b.Lag += lag
	b.Lost += p.Lost
	b.AtRisk += p.AtRisk
}

// addTopic keeps the first few by name.
func (s *groupSummary) addTopic(name string) { s.Topics = withName(s.Topics, name) }

func withName(names []string, name string) []string {
	if i, has := slices.BinarySearch(names, name); !has {
		return slices.Insert(names, i, name)[:min(len(names)+1, groupTopicsListed)]
	}
	return names
}

// addPattern keeps the first few in order. s may be nil.
func (s *groupSummary) addPattern(glob string) {
	if s != nil && glob != "" {
		s.Patterns = withName(s.Patterns, glob)
	}
}

var groupFigures = map[string]func(*groupSummary) uint64{
	"lag":     func(g *groupSummary) uint64 { return g.Lag },
	"lost":    func(g *groupSummary) uint64 { return g.Lost },
	"members": func(g *groupSummary) uint64 { return uint64(g.Members) },
}

// ListGroups lists the groups that have offsets or members in a topic that the token may access.
func ListGroups(r *Request) (any, error) {
	type answer struct {
		OK     ok              `json:"ok"`
		Groups []*groupSummary `json:"groups"`
		pageEnd
		role
	}
	list, err := newListing(r, groupsPage, func(g *groupSummary) string { return g.Group }, groupFigures)
	if err != nil {
		return nil, err
	}
	found := groupSet{list: list, topic: r.Query["topic"], groups: map[string]*groupSummary{}}
	memberships, err := r.positions("", func(p broker.Position) {
		if s := found.add(p.Group, p.Topic); s != nil {
			s.Partitions++
			s.add(p.Lag(), &p)
		}
	})
	r.GroupMembers("", memberships, func(m broker.GroupMember) {
		var s *groupSummary
		if m.Pattern != "" { // It may match nothing yet.
			s = found.add(m.Group, "")
		}
		for _, topic := range m.Topics {
			if r.CanAccessGroup(topic, m.Group) {
				s = cmp.Or(found.add(m.Group, topic), s)
			}
		}
		s.addPattern(m.Pattern)
		if s != nil {
			s.State, s.Members = stateWith(s.State, m), s.Members+1
		}
	})
	for _, s := range found.groups {
		list.first.add(s)
	}
	page, end := list.page()
	for _, s := range page {
		for _, glob := range r.PatternsOf(s.Group) {
			s.addPattern(glob)
		}
	}
	return answer{Groups: page, pageEnd: end, role: r.role()}, err
}

// groupSet summarizes the groups of a list.
type groupSet struct {
	list   *listing[*groupSummary]
	topic  string // the only one that counts, if set
	groups map[string]*groupSummary
	last   string // if set, no later name can be on the page
}

// add notes that a group reads a topic. It returns the group's summary, or nil if that is not needed.
func (s *groupSet) add(group, topic string) *groupSummary {
	// A plain list by name needs only its first groups. A dropped group never gets back in, so no sum is partial.
	if most := s.list.first.most; !s.list.counted && len(s.groups) > 2*most {
		s.last = slices.Sorted(maps.Keys(s.groups))[most]
		maps.DeleteFunc(s.groups, func(name string, _ *groupSummary) bool { return name > s.last })
	}
	if (s.topic != "" && topic != s.topic) || (s.last != "" && group > s.last) || !s.list.takes(group) {
		return nil
	}
	g := s.groups[group]
	if g == nil {
		g = &groupSummary{Group: group, State: stateEmpty, Topics: []string{}}
		s.groups[group] = g
	}
	if engine.ValidName(topic) {
		g.addTopic(topic)
	}
	return g
}

// positions is like Backlogs. With whole_topics it visits every partition of the topics that a group reads.
func (r *Request) positions(group string, visit func(broker.Position)) ([]*engine.Membership, error) {
	if !r.flag("whole_topics") {
		return r.Backlogs(group, func(p broker.Position) {
			// Programs may rely on Kafka's members adding no partitions, since no release has listed theirs.
			if p.HasCommitted || p.Lost+p.AtRisk > 0 || r.Server.Broker.CheckUnclaimed(p.Group, p.Topic) == nil {
				visit(p)
			}
		})
	}
	type reading struct {
		group string
		topic uint32
	}
	seen := map[reading][]uint32{}
	memberships, err := r.Backlogs(group, func(p broker.Position) {
		stream := p.Partition.Stream()
		of := reading{p.Group, stream.Topic}
		seen[of] = append(seen[of], stream.Partition)
		visit(p)
	})
	for of, partitions := range seen {
		t := r.Server.Broker.Engine().TopicByID(of.topic)
		if t == nil {
			continue
		}
		slices.Sort(partitions)
		for n := range t.Partitions() {
			if _, has := slices.BinarySearch(partitions, n); !has {
				visit(broker.Position{Group: of.group, Topic: t.Name(), Partition: t.Partition(n)})
			}
		}
	}
	return memberships, err
}

// The states of a group say whether it has members, and whether partitions are moving.
const (
	stateEmpty       = "empty"
	stateStable      = "stable"
	stateRebalancing = "rebalancing"
)

// stateWith is the state of a group once m is counted too.
func stateWith(state string, m broker.GroupMember) string {
	if m.Rebalancing || state == stateRebalancing {
		return stateRebalancing
	}
	return stateStable
}

type groupAnswer struct {
	OK         ok               `json:"ok"`
	Group      string           `json:"group"`
	State      string           `json:"state"`
	Patterns   []string         `json:"patterns,omitempty"`
	Generation *uint64          `json:"generation,omitempty"`
	Members    []groupMember    `json:"members"`
	Partitions []groupPartition `json:"partitions"`
	backlog
	Truncated bool `json:"truncated"`
	role
}

type groupMember struct {
	Member    string   `json:"member"`
	SessionMs uint32   `json:"session_ms"`
	Topics    []string `json:"topics"`
	Pattern   string   `json:"pattern,omitempty"`
	shares
}

type groupPartition struct {
	place
	Committed *uint64 `json:"committed_offset"`
	Earliest  uint64  `json:"earliest_offset"`
	Next      uint64  `json:"next_offset"`
	backlog
	Member *string `json:"member"`
}

// DescribeGroup returns a group's position in every partition, and its members.
func DescribeGroup(r *Request) (any, error) {
	group := r.Path["group"]
	first := smallest[broker.Position]{most: groupPartitionsMax, compare: byPlace, pace: &r.pace}
	memberships, err := r.positions(group, func(p broker.Position) { first.add(p) })
	if err != nil {
		return nil, err
	}
	a := groupAnswer{
		Group: group, State: stateEmpty, Members: []groupMember{}, Partitions: []groupPartition{}, role: r.role(),
		Patterns: r.PatternsOf(group),
	}
	owners, generation := map[place]string{}, uint64(0)
	sharesLeft, topicsLeft := groupSharesMax, groupSharesMax
	r.GroupMembers(group, memberships, func(m broker.GroupMember) {
		s := r.sharesOf(m.Shares, &sharesLeft)
		for _, at := range slices.Concat(s.Assigned, s.Revoked) {
			owners[at] = m.ID
		}
		a.State = stateWith(a.State, m)
		generation = max(generation, m.Generation)
		a.Generation = &generation
		topics := []string{}
		for _, topic := range m.Topics {
			if !m.Matched && r.lists(topic, &topicsLeft) {
				topics = append(topics, topic)
			}
		}
		a.Members = append(a.Members, groupMember{m.ID, m.SessionMs, topics, m.Pattern, s})
	})
	if len(a.Members) == 0 && first.total == 0 && len(a.Patterns) == 0 {
		return nil, problem.UnknownGroup.With("group %q has no committed offsets and no members", group)
	}
	slices.SortStableFunc(a.Members, func(a, b groupMember) int {
		return cmp.Or(cmp.Compare(a.Member, b.Member), slices.Compare(a.Topics, b.Topics))
	})
	a.Truncated = first.total > first.most || min(sharesLeft, topicsLeft) < 0
	for _, p := range first.sorted() {
		stream, s := p.Partition.Stream(), p.Partition.Stats()
		row := groupPartition{place: place{p.Topic, stream.Partition}, Earliest: s.Floor, Next: s.Next}
		row.add(p.Lag(), &p)
		if p.HasCommitted {
			row.Committed = r.committed(p.Committed)
		}
		row.Member = orNull(owners[row.place])
		a.Partitions = append(a.Partitions, row)
		a.add(row.Lag, &p)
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

// DeleteGroup forgets all that a group has committed in one topic, or in those that the token reaches.
func DeleteGroup(r *Request) (any, error) {
	type answer struct {
		OK      ok   `json:"ok"`
		Deleted bool `json:"deleted"`
	}
	if topic, has := r.Query["topic"]; has {
		if err := r.CheckTopic([]byte(topic)); err != nil {
			return nil, err
		}
		found, err := r.DeleteTopicOffsets(r.Path["group"], topic)
		return answer{Deleted: found}, err
	}
	found, err := r.DeleteGroup(r.Path["group"])
	return answer{Deleted: found}, err
}

// ResetGroup sets a group's committed offset in one partition of a topic, in all, or in all topics of a pattern. A dry
// run only reports the result.
func ResetGroup(r *Request) (any, error) {
	type partition struct {
		Topic     string  `json:"topic,omitempty"` // with a pattern
		Partition uint32  `json:"partition"`
		Committed *uint64 `json:"committed_offset"`
		Lag       *uint64 `json:"lag,omitempty"` // of a dry run
	}
	type answer struct {
		OK         ok          `json:"ok"`
		Group      string      `json:"group"`
		Topic      string      `json:"topic,omitempty"`
		Pattern    string      `json:"pattern,omitempty"`
		Partitions []partition `json:"partitions"`
	}
	to, dry, err := readReset(r)
	if err != nil {
		return nil, err
	}
	reset := r.ResetGroup
	if dry {
		reset = r.PreviewReset
	}
	offsets, err := reset(to)
	a := answer{Group: to.Group, Topic: to.Topic, Partitions: []partition{}}
	if to.Pattern != nil {
		a.Pattern = to.Pattern.Glob
	}
	for s, offset := range offsets {
		row, t := partition{Partition: s.Partition, Committed: r.committed(offset)}, r.Engine.TopicByID(s.Topic)
		if to.Pattern != nil {
			if t == nil {
				continue
			}
			row.Topic = t.Name()
		}
		if dry && t != nil {
			row.Lag = new((&broker.Position{Partition: t.Partition(s.Partition), Committed: offset}).Lag())
		}
		a.Partitions = append(a.Partitions, row)
	}
	slices.SortFunc(a.Partitions, func(a, b partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return a, err
}

func readReset(r *Request) (to broker.Reset, dry bool, err error) {
	var q struct {
		Topic     string          `json:"topic"`
		Pattern   *string         `json:"pattern"`
		Partition *uint32         `json:"partition"`
		To        json.RawMessage `json:"to"`
		DryRun    bool            `json:"dry_run"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return to, false, err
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
		return to, false, problem.BadJSON.With(`to must be "earliest", "latest", {"offset":n} or {"ts_ms":t}`)
	case at.Offset != nil:
		to.Offset, to.Exact = r.Server.CommitIsLast.In(*at.Offset), q.Partition != nil
	default:
		to.TimeMs = at.TimeMs
	}
	if q.Pattern == nil {
		return to, q.DryRun, r.CheckTopic([]byte(q.Topic))
	}
	if q.Topic != "" || q.Partition != nil {
		return to, false, problem.BadJSON.With("pattern takes the place of topic and partition")
	}
	to.Pattern, err = r.Pattern(*q.Pattern)
	return to, q.DryRun, err
}
