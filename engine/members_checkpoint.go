package engine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/codec"
)

const (
	membersTag     uint32 = 2  // of the extension
	shareBytes            = 20 // as encoded
	groupBytesMin         = 13 + 1 + memberBytesMin
	memberBytesMin        = 7 + 1

	withPatterns, withPrincipals uint8 = 1, 2 // the byte behind the groups
)

// captureMembers captures the coordinated groups, if there ever was one.
//
// A Membership never changes, so capturing them all just copies a list of pointers.
//
//	extension 2  as_of u64 | groups u32 | groups × group, sorted by name | 1 u8, only if PatternsInUse
//	             or, if a member has a principal: 2 u8 | the principal of each member of each group
//	group        generation u64 | size u8 | members u16 | topics u16 | name | members × member | topics × topic
//	member       session_ms u32 | size u8 | topics u16 | id | topics × ( number u16 of the group's topics ) |
//	             without topics: pattern
//	topic        id u32 | partitions u32 | size u8 | name | partitions × share
//	share        owner u16 | target u16 | since u64 | moved u64; a member by its number, 0xffff nobody
func captureMembers(c *Capture) encoder {
	g := &c.engine.memberships
	if !c.includesCatalogue() || g.asOf == 0 {
		return nil
	}
	asOf, list := g.asOf, slices.Clone(g.list)
	hadPatterns := g.hadPatterns.Load()
	return func(dst []byte) []byte {
		le := binary.LittleEndian
		slices.SortFunc(list, func(a, b *Membership) int { return strings.Compare(a.name, b.name) })
		dst = le.AppendUint64(dst, asOf)
		dst = le.AppendUint32(dst, uint32(len(list)))
		for _, m := range list {
			dst = c.encoding.appended(m.appendTo(dst))
		}
		if slices.ContainsFunc(list, (*Membership).hasPrincipals) {
			return c.appendPrincipals(append(dst, withPrincipals), list)
		}
		if hadPatterns {
			dst = append(dst, withPatterns)
		}
		return dst
	}
}

func (m *Membership) hasPrincipals() bool {
	return slices.ContainsFunc(m.members, func(a Member) bool { return a.Principal != "" })
}

func (c *Capture) appendPrincipals(dst []byte, list []*Membership) []byte {
	for _, m := range list {
		for i := range m.members {
			dst = c.encoding.appended(appendPrefixed(dst, m.members[i].Principal))
		}
	}
	return dst
}

// restorePrincipals relies on the list being in the checkpoint's order still.
func (g *Memberships) restorePrincipals(d *codec.Reader) error {
	for _, m := range g.list {
		for i := range m.members {
			m.members[i].Principal = string(d.Prefixed())
			if err := m.members[i].validate([]byte(m.name)); err != nil {
				return err
			}
		}
	}
	if d.Failed() || !slices.ContainsFunc(g.list, (*Membership).hasPrincipals) {
		return errShort
	}
	return nil
}

func (m *Membership) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, m.generation)
	dst = append(dst, byte(len(m.name)))
	dst = le.AppendUint16(dst, uint16(len(m.members)))
	dst = le.AppendUint16(dst, uint16(len(m.topics)))
	dst = append(dst, m.name...)
	for i := range m.members {
		a := &m.members[i]
		dst = le.AppendUint32(dst, a.SessionMs)
		dst = append(dst, byte(len(a.ID)))
		dst = le.AppendUint16(dst, uint16(len(a.Topics)))
		dst = append(dst, a.ID...)
		for _, name := range a.Topics {
			at, _ := m.topic(name)
			dst = le.AppendUint16(dst, uint16(at))
		}
		dst = a.Pattern.appendTo(dst)
	}
	for i := range m.topics {
		dst = m.topics[i].appendTo(dst)
	}
	return dst
}

func (t *sharedTopic) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, t.id)
	dst = le.AppendUint32(dst, uint32(len(t.shares)))
	dst = append(dst, byte(len(t.name)))
	dst = append(dst, t.name...)
	for _, s := range t.shares {
		dst = le.AppendUint16(dst, uint16(s.owner)) // nobody, -1, is 0xffff
		dst = le.AppendUint16(dst, uint16(s.target))
		dst = le.AppendUint64(dst, s.since)
		dst = le.AppendUint64(dst, s.moved)
	}
	return dst
}

// restoreMembers takes what captureMembers encoded.
func restoreMembers(e *Engine, d *codec.Reader) error {
	g := &e.memberships
	asOf, groups := d.Uint64(), d.Uint32()
	switch {
	case d.Failed():
		return errShort
	case g.asOf != 0 || asOf == 0:
		return fmt.Errorf("coordinated groups as of %d: duplicate or too early", asOf)
	case uint64(groups)*groupBytesMin > uint64(d.Len()):
		return errShort
	}
	g.asOf, g.skipTo = asOf, asOf
	before := ""
	for range groups {
		m, err := restoreMembership(d, asOf)
		if err != nil {
			return err
		}
		if m.name <= before {
			return fmt.Errorf("group %q after %q", m.name, before)
		}
		before = m.name
		g.put(m)
	}
	if d.Len() == 0 {
		return nil
	}
	g.hadPatterns.Store(true)
	switch d.Uint8() {
	case withPatterns:
		return nil
	case withPrincipals:
		return g.restorePrincipals(d)
	}
	return errPattern
}

func restoreMembership(d *codec.Reader, asOf uint64) (*Membership, error) {
	m := &Membership{generation: d.Uint64()}
	size := d.Uint8()
	members := d.Uint16()
	topics := d.Uint16()
	m.name = string(d.Bytes(uint64(size)))
	if d.Failed() || uint64(members)*memberBytesMin+uint64(topics) > uint64(d.Len()) {
		return nil, errShort
	}
	if !ValidGroup(m.Name()) || members < 1 || members > groupMembersMax || m.generation == 0 || m.generation > asOf {
		return nil, fmt.Errorf("group %q of %d members in generation %d is impossible", m.name, members, m.generation)
	}
	numbers := make([][]uint16, members)
	for i := range numbers {
		m.members = append(m.members, restoreMember(d, &numbers[i]))
	}
	for range topics {
		if err := m.restoreTopic(d); err != nil {
			return nil, fmt.Errorf("group %q: %w", m.name, err)
		}
	}
	if d.Failed() {
		return nil, errShort
	}
	for i, list := range numbers {
		for _, n := range list {
			if n >= topics {
				return nil, fmt.Errorf("group %q has no topic %d", m.name, n)
			}
			m.members[i].Topics = append(m.members[i].Topics, m.topics[n].name)
		}
	}
	return m, m.check()
}

// restoreMember takes a member, whose topics are known by number yet.
func restoreMember(d *codec.Reader, numbers *[]uint16) Member {
	a := Member{SessionMs: d.Uint32()}
	size, topics := d.Uint8(), d.Uint16()
	a.ID = string(d.Bytes(uint64(size)))
	if uint64(topics)*2 > uint64(d.Len()) {
		d.Fail()
		return a
	}
	if topics == 0 {
		a.Pattern = readPattern(d)
	}
	for range topics {
		*numbers = append(*numbers, d.Uint16())
	}
	return a
}

func (m *Membership) restoreTopic(d *codec.Reader) error {
	t := sharedTopic{id: d.Uint32()}
	partitions := d.Uint32()
	t.name = string(d.Bytes(uint64(d.Uint8())))
	if d.Failed() || uint64(partitions)*shareBytes > uint64(d.Len()) {
		return errShort
	}
	if partitions > TopicPartitionsMax || (t.id == 0 && partitions > 0) {
		return fmt.Errorf("topic %q number %d of %d partitions", t.name, t.id, partitions)
	}
	for range partitions {
		owner, target := int32(int16(d.Uint16())), int32(int16(d.Uint16()))
		t.shares = append(t.shares, share{owner: owner, target: target, since: d.Uint64(), moved: d.Uint64()})
	}
	m.topics = append(m.topics, t)
	return nil
}

// check returns what is impossible about a group.
func (m *Membership) check() error {
	for i := range m.members {
		a := &m.members[i]
		if err := a.validate([]byte(m.name)); err != nil {
			return fmt.Errorf("member %q: %w", a.ID, err)
		}
		if i > 0 && m.members[i-1].ID >= a.ID {
			return fmt.Errorf("member %q after %q", a.ID, m.members[i-1].ID)
		}
	}
	for i := range m.topics {
		if t := &m.topics[i]; !ValidName(t.name) || (i > 0 && m.topics[i-1].name >= t.name) {
			return fmt.Errorf("topic %q is out of place", t.name)
		}
	}
	handlers := m.subscribers()
	for i := range m.topics {
		t := &m.topics[i]
		if len(handlers[i]) == 0 {
			return fmt.Errorf("nobody handles topic %q", t.name)
		}
		for n := range t.shares {
			if !t.shares[n].possible(m) {
				return fmt.Errorf("topic %q partition %d: %+v is impossible", t.name, n, t.shares[n])
			}
		}
	}
	return nil
}

// possible reports whether a share of m may be like that.
func (s *share) possible(m *Membership) bool {
	members := int32(len(m.members))
	return s.owner >= nobody && s.owner < members && s.target >= nobody && s.target < members &&
		(s.owner == nobody) == (s.since == 0) && (s.owner == s.target) == (s.moved == 0) &&
		s.since <= m.generation && s.moved <= m.generation && (s.owner != nobody || s.target == nobody)
}
