package engine

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var memberKind = stateKind{
	name: "group members",
	sections: []handler{
		onCatalogueShard(record.SectionGroupMembers, (*Engine).applyMembers, needsNothing),
	},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { clear(e.memberships.pending) }),
	dropDeleted: nothingToDrop, // a group learns of a deletion through a command: see Refresh
	checkpoint:  &extension{membersTag, captureMembers, restoreMembers},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

// Change is the result of a command on a coordinated group. If neither field is set, the group is already as requested.
//
// Group commands are idempotent. Nothing is logged if the group is already as requested, and if one of its commands is
// in flight, the caller waits for that batch and tries again. Once nothing changes, the caller builds its response from
// the Membership, so a response never shows uncommitted state.
type Change struct {
	Made    *record.Batch // the command is there: ask again when that is done
	Pending *record.Batch // another command is in flight there: ask again when that is done
}

// Batch is the one to wait for, nil if it is as was asked.
func (c Change) Batch() *record.Batch {
	if c.Made != nil {
		return c.Made
	}
	return c.Pending
}

// Opener returns the open batch with space for a command of size bytes, or an error. It is called only when a command
// is needed, so a member with nothing to change costs no batch.
type Opener func(size int) (*record.Batch, error)

// The kinds of commands about members, on disk.
const (
	membersJoin        uint8 = 1 // one member; topics: those that it handles
	membersLeave       uint8 = 2 // some that left or expired
	membersAcknowledge uint8 = 3 // one member stopped handling what it had lost by a generation
	membersTopics      uint8 = 4 // topics were created, deleted or have grown
	membersMerge       uint8 = 5 // another membership of the group, whose key stands in members, becomes part of it
	membersJoinPattern uint8 = 6 // one member with a pattern
	membersMatched     uint8 = 7 // membersTopics for a group with patterns, to which the topics may be new
	membersJoinHeld    uint8 = 8 // membersJoinPattern with a principal
)

// membersCommand is a command about a group's members.
type membersCommand struct {
	kind         uint8
	even         bool // see assignEvenly
	group        string
	sessionMs    uint32   // join
	acknowledged uint64   // acknowledge
	members      []string // sorted
	topics       []topicSize
	pattern      *Pattern // join
	principal    string   // join
}

// topicSize is what the catalogue said of a topic when a command was made.
type topicSize struct {
	name       string
	id         uint32 // 0: there is none
	partitions uint32
}

const membersBytes = 24 // a command without names

// Memberships returns the coordinated groups. It must be called on the catalogue's shard.
func (s *Shard) Memberships() *Memberships {
	s.mustBeCatalogue()
	return &s.engine.memberships
}

// All returns all coordinated groups in no particular order; the caller must not change the list.
func (g *Memberships) All() []*Membership { return g.list }

// Pending returns the batch that holds a command about a group, nil if none is in flight.
func (g *Memberships) Pending(name []byte) *record.Batch {
	return g.pending[string(name)].batch
}

// Join makes m a member, or one with these topics and this session. Errors: errGroupName, errMemberName,
// ErrTopicName, errMemberTopics, errSession, ErrMemberLimit, and those of open.
func (g *Memberships) Join(open Opener, group []byte, m Member) (Change, error) {
	if err := m.validate(group); err != nil {
		return Change{}, err
	}
	if p := g.Pending(group); p != nil {
		return Change{Pending: p}, nil
	}
	old := g.Get(group)
	if old != nil {
		_, have := old.Member([]byte(m.ID))
		if have != nil && have.SessionMs == m.SessionMs && slices.Equal(have.Topics, m.Topics) &&
			have.Pattern.Equal(m.Pattern) && have.Principal == m.Principal {
			return Change{}, nil
		}
	}
	c := membersCommand{
		kind: membersJoin, group: string(group), sessionMs: m.SessionMs, members: []string{m.ID},
		topics: g.sizes(m.Topics), pattern: m.Pattern, principal: m.Principal,
	}
	if m.Principal != "" {
		c.kind = membersJoinHeld
	} else if m.Pattern != nil {
		c.kind = membersJoinPattern
	}
	if err := g.admit(old, &c); err != nil {
		return Change{}, err
	}
	return g.change(open, old, &c)
}

// usedFor returns what counts against the server's limits when the membership with a key grows.
//
// A tenant's own memberships count twice against the server's limits. So it gets at most half of what the others have
// left, and cannot shut them out.
func (g *Memberships) usedFor(key string) (groups, members, partitions int) {
	groups = len(g.list)
	members = g.members
	partitions = g.partitions
	if tag := tagOf(key); tag != "" {
		for _, m := range g.list {
			if strings.HasSuffix(m.name, tag) && tagOf(m.name) == tag {
				groups++
				members += len(m.members)
				partitions += m.size()
			}
		}
	}
	return groups, members, partitions
}

// admit checks the limits against the group as it would be after a join.
func (g *Memberships) admit(old *Membership, c *membersCommand) error {
	groups, members, partitions := g.usedFor(c.group)
	if old == nil {
		if groups >= coordinatedGroupsMax {
			return exceeds("at most %d groups have members"+tenantsHalf, coordinatedGroupsMax)
		}
		old = &Membership{}
	}
	next := old.clone()
	if next.apply(c) != nil {
		return exceeds("a group has at most %d members", groupMembersMax)
	}
	if err := next.checkSubscriptions(); err != nil {
		return err
	}
	// A group that has outgrown its limits can still replace its members, and they can follow their rights.
	if old.gains(c.pattern) && !old.changesRights(c) {
		more, err := g.admitMatches(next)
		if err != nil {
			return err
		}
		partitions += more
	}
	switch {
	case members-len(old.members)+len(next.members) > membersTotalMax:
		return exceeds("all groups together have at most %d members"+tenantsHalf, membersTotalMax)
	case partitions-old.size()+next.size() > sharesTotalMax:
		return exceeds("all groups together handle at most %d partitions"+tenantsHalf, sharesTotalMax)
	case g.members >= membersFew && len(next.members) > len(old.members) && g.engine.memoryFull():
		return exceeds("while memory is full, members join only if all groups have fewer than %d", membersFew)
	}
	return nil
}

// checkSubscriptions checks the limits of what the members name.
func (m *Membership) checkSubscriptions() error {
	listed := map[string]bool{}
	for i := range m.members {
		for _, name := range m.members[i].Topics {
			listed[name] = true
		}
	}
	switch {
	case len(listed) > GroupTopicsMax:
		return exceeds("the members of a group list at most %d topics in total; a pattern has more", GroupTopicsMax)
	case len(m.patterns()) > groupPatternsMax:
		return exceeds("the members of a group have at most %d different patterns or rights", groupPatternsMax)
	}
	return nil
}

const tenantsHalf = ", and a token with a prefix gets half of what the others leave"

func exceeds(limit string, n int) error { return fmt.Errorf("%w: "+limit, ErrMemberLimit, n) }

// Merge makes one of two memberships of a group, so that a member can read topics of both. Errors: ErrMemberLimit, and
// those of open.
func (g *Memberships) Merge(open Opener, m, other *Membership) (Change, error) {
	if p := cmp.Or(g.pending[m.name].batch, g.pending[other.name].batch); p != nil {
		return Change{Pending: p}, nil
	}
	if err := m.clone().absorb(other); err != nil {
		return Change{}, err
	}
	change, err := g.change(open, m, &membersCommand{kind: membersMerge, group: m.name, members: []string{other.name}})
	if err == nil {
		g.pending[other.name] = pendingChange{batch: change.Made}
	}
	return change, err
}

// Leave takes those of the named members out that are in. Errors are those of open.
func (g *Memberships) Leave(open Opener, group []byte, members []string) (Change, error) {
	if p := g.Pending(group); p != nil {
		return Change{Pending: p}, nil
	}
	old := g.Get(group)
	if old == nil {
		return Change{}, nil
	}
	c := membersCommand{kind: membersLeave, group: string(group)}
	for i := range old.members {
		if slices.Contains(members, old.members[i].ID) {
			c.members = append(c.members, old.members[i].ID)
		}
	}
	if len(c.members) == 0 {
		return Change{}, nil
	}
	return g.change(open, old, &c)
}

// Acknowledge notes that a member knows the group as it was in generation, and so has stopped handling what it had lost
// by then. Errors: ErrNoMember; ErrFenced where the group has not seen that generation; those of open.
func (g *Memberships) Acknowledge(open Opener, group, member []byte, generation uint64) (Change, error) {
	if p := g.Pending(group); p != nil {
		return Change{Pending: p}, nil
	}
	m := g.Get(group)
	if m == nil {
		return Change{}, ErrNoMember
	}
	i, have := m.Member(member)
	switch {
	case have == nil:
		return Change{}, ErrNoMember
	case generation > m.generation:
		return Change{}, ErrFenced
	case !m.acknowledges(i, generation):
		return Change{}, nil
	}
	c := membersCommand{
		kind: membersAcknowledge, group: string(group), acknowledged: generation, members: []string{have.ID},
	}
	return g.change(open, m, &c)
}

// Outdated reports whether topics that the group handles have come, gone or grown.
func (g *Memberships) Outdated(m *Membership) bool { return len(g.resized(m)) > 0 }

// resized is what the catalogue says of those topics.
func (g *Memberships) resized(m *Membership) (list []topicSize) {
	for i := range m.topics {
		if t := g.engine.TopicByID(m.topics[i].id); t != nil && len(m.topics[i].shares) == int(t.Partitions()) {
			continue // Among thousands of topics, looking up each name would take milliseconds.
		}
		if id, n := g.sizeOf(m.topics[i].name); id != m.topics[i].id || int(n) != len(m.topics[i].shares) {
			list = append(list, topicSize{m.topics[i].name, id, n})
		}
	}
	return list
}

// Refresh has a group take note of how large its topics are now. Errors are those of open.
func (g *Memberships) Refresh(open Opener, m *Membership) (Change, error) {
	if p := g.pending[m.name].batch; p != nil {
		return Change{Pending: p}, nil
	}
	c := membersCommand{kind: membersTopics, group: m.name, topics: g.resized(m)}
	if len(c.topics) == 0 {
		return Change{}, nil
	}
	return g.change(open, m, &c)
}

// change puts a command into a batch. old is the group that it was decided by.
func (g *Memberships) change(open Opener, old *Membership, c *membersCommand) (Change, error) {
	c.even = g.spreads(old, c)
	body := c.appendTo(nil)
	b, err := open(len(body))
	if err != nil {
		return Change{}, err
	}
	generation := uint64(0)
	if old != nil {
		generation = old.generation
	}
	b.AppendCommand(record.SectionGroupMembers, record.Stream{}, generation, body)
	if g.pending == nil {
		g.pending = make(map[string]pendingChange)
	}
	g.pending[c.group] = pendingChange{b, c.topics, c.pattern}
	return Change{Made: b}, nil
}

// sizes is what the catalogue says of the named topics.
func (g *Memberships) sizes(topics []string) (list []topicSize) {
	for _, name := range topics {
		id, n := g.sizeOf(name)
		list = append(list, topicSize{name, id, n})
	}
	return list
}

func (g *Memberships) sizeOf(topic string) (id, partitions uint32) {
	if t := g.engine.Topic([]byte(topic)); t != nil {
		return t.ID(), t.Partitions()
	}
	return 0, 0
}

// validate reports whether there may be such a member.
func (m *Member) validate(group []byte) error {
	switch {
	case !ValidGroup(NameOf(string(group))):
		return errGroupName
	case !ValidName(m.Name()):
		return errMemberName
	case m.Pattern != nil && !m.Pattern.valid(), m.Principal != "" && (m.Pattern == nil || !ValidName(m.Principal)):
		return errPattern
	case (len(m.Topics) == 0) == (m.Pattern == nil) || len(m.Topics) > GroupTopicsMax:
		return errMemberTopics
	case m.SessionMs < SessionMsMin || m.SessionMs > SessionMsMax:
		return errSession
	}
	return validTopics(m.Topics)
}

// validTopics wants names of topics, sorted, each once.
func validTopics(topics []string) error {
	for i, name := range topics {
		if !ValidName(name) {
			return ErrTopicName
		}
		if i > 0 && topics[i-1] >= name {
			return errMemberTopics
		}
	}
	return nil
}

// appendTo encodes a command as docs/FORMAT.md specifies.
func (c *membersCommand) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = append(dst, c.kind, byte(len(c.group)))
	dst = le.AppendUint16(dst, uint16(len(c.members)))
	dst = le.AppendUint16(dst, uint16(len(c.topics)))
	dst = append(dst, 0, 0)
	if c.even {
		dst[len(dst)-2] = 1
	}
	dst = le.AppendUint32(dst, c.sessionMs)
	dst = le.AppendUint32(dst, 0)
	dst = le.AppendUint64(dst, c.acknowledged)
	dst = append(dst, c.group...)
	for _, m := range c.members {
		dst = append(append(dst, byte(len(m))), m...)
	}
	for i := range c.topics {
		t := &c.topics[i]
		dst = le.AppendUint32(dst, t.id)
		dst = le.AppendUint32(dst, t.partitions)
		dst = append(append(dst, byte(len(t.name))), t.name...)
	}
	dst = c.pattern.appendTo(dst)
	if c.kind == membersJoinHeld {
		dst = appendPrefixed(dst, c.principal)
	}
	return dst
}

// readMembers decodes all of b and checks that there may be such a command.
func readMembers(b []byte) (c membersCommand, err error) {
	d := codec.NewReader(b)
	head := codec.NewReader(d.Bytes(membersBytes))
	c.kind = head.Uint8()
	size := head.Uint8()
	members := head.Uint16()
	topics := head.Uint16()
	flags := head.Uint16()
	c.even = flags&1 != 0
	zero := uint32(flags &^ 1)
	c.sessionMs = head.Uint32()
	zero |= head.Uint32()
	c.acknowledged = head.Uint64()
	c.group = string(d.Bytes(uint64(size)))
	for range members {
		c.members = append(c.members, string(d.Bytes(uint64(d.Uint8()))))
	}
	for range topics {
		t := topicSize{id: d.Uint32(), partitions: d.Uint32()}
		t.name = string(d.Bytes(uint64(d.Uint8())))
		c.topics = append(c.topics, t)
	}
	if c.kind == membersJoinPattern || c.kind == membersJoinHeld {
		c.pattern = readPattern(&d)
	}
	if c.kind == membersJoinHeld {
		c.principal = string(d.Prefixed())
	}
	if !d.Done() || zero != 0 {
		return c, fmt.Errorf("command about members of %d bytes: %w", len(b), record.ErrMalformed)
	}
	return c, c.validate()
}

// validate reports whether there may be such a command, whatever the group.
func (c *membersCommand) validate() error {
	if !ValidGroup(NameOf(c.group)) {
		return errGroupName
	}
	for i, m := range c.members {
		if !ValidName(NameOf(m)) || (i > 0 && c.members[i-1] >= m) {
			return errMemberName
		}
	}
	for i := range c.topics {
		switch t := &c.topics[i]; {
		case !ValidName(t.name) || (i > 0 && c.topics[i-1].name >= t.name):
			return ErrTopicName
		case t.partitions > TopicPartitionsMax || (t.id == 0 && t.partitions > 0):
			return ErrPartitions
		}
	}
	ok := false
	switch c.kind {
	case membersJoin:
		ok = len(c.members) == 1 && len(c.topics) > 0 && len(c.topics) <= GroupTopicsMax &&
			c.sessionMs >= SessionMsMin && c.sessionMs <= SessionMsMax
	case membersJoinPattern, membersJoinHeld:
		ok = len(c.members) == 1 && len(c.topics) == 0 && c.pattern.valid() &&
			(c.kind == membersJoinPattern || ValidName(c.principal)) &&
			c.sessionMs >= SessionMsMin && c.sessionMs <= SessionMsMax
	case membersLeave:
		ok = len(c.members) > 0 && len(c.topics) == 0
	case membersAcknowledge:
		ok = len(c.members) == 1 && len(c.topics) == 0
	case membersMerge:
		ok = len(c.members) == 1 && len(c.topics) == 0 && c.members[0] != c.group
	case membersTopics, membersMatched:
		ok = len(c.members) == 0 && len(c.topics) > 0
	}
	if !ok {
		return fmt.Errorf("kind %d with %d members and %d topics: %w",
			c.kind, len(c.members), len(c.topics), record.ErrMalformed)
	}
	return nil
}

// Members are counted in 16 bits, those of one group in a share's 16 bits of a checkpoint less one.
const _ uint = math.MaxUint16 - 1 - groupMembersMax
