package engine

import (
	"bytes"
	"slices"
	"sort"

	"ayder/internal/record"
)

// A repair decides anew where a topic's local floors are. The head that raised them may be lost although the log has
// freed the messages, or an entry may be lost although the log still has them. So it puts them behind that file with
// which the fewest messages are lost, and leaves them where they are if no other file is better.

// heldEntry is a manifest's entry that the log still has. It stays encoded, because there may be very many.
type heldEntry struct {
	number uint64
	value  []byte
}

func (h heldEntry) decode() (f *TierFile, folder string) {
	f, folder, _ = readTierEntry(h.value) // noteEntries has tried
	return f, folder
}

func (v *Salvager) noteEntries(sec *record.Section) {
	topic := sec.Stream.Topic - manifestTopics
	var m record.Record
	for it, number := sec.Records(), sec.Base; it.Read(&m); number++ {
		if _, _, err := readTierEntry(m.Value); err == nil {
			v.entries[topic] = append(v.entries[topic], heldEntry{number, bytes.Clone(m.Value)})
		}
	}
}

// dropUnusableEntries leaves the entries that are kept, and that no earlier repair has given up. Its gaps may be lost
// with the checkpoints. Then a later head ends before such an entry, or a later entry repeats its offsets or is of
// another folder.
func (v *Salvager) dropUnusableEntries(topic uint32) {
	s, m := ManifestStream(topic), v.Manifest(topic)
	first, _ := v.FloorOf(s)
	var usable []heldEntry
	for _, h := range v.entries[topic] {
		f, folder := h.decode()
		rewound := m != nil && h.number < m.Next && !reaches(endOffsets(m.Ends), f.ends())
		if h.number < first || v.SkipGaps(s, h.number) != h.number || rewound {
			continue
		}
		for ; len(usable) > 0; usable = usable[:len(usable)-1] {
			if before, in := usable[len(usable)-1].decode(); in == folder && f.follows(before.tierEnds()) {
				break
			}
		}
		usable = append(usable, h)
	}
	v.entries[topic] = usable
}

func (f *TierFile) tierEnds() (ends []TierEnd) {
	for _, part := range f.Parts {
		ends = append(ends, part.End)
	}
	return ends
}

func (f *TierFile) marks() (marks []Mark) {
	for _, part := range f.Parts {
		marks = append(marks, part.End.Mark)
	}
	return marks
}

// fitLocalFloors must come before messages are given up.
func (v *Salvager) fitLocalFloors(t *Topic) error {
	v.dropUnusableEntries(t.id)
	entries := v.entries[t.id]
	if len(entries) == 0 && !v.Manifest(t.id).HasEvicted() {
		return nil
	}
	for _, h := range entries {
		f, _ := h.decode()
		for i, part := range f.Parts {
			s := record.Stream{Topic: t.id, Partition: uint32(i)}
			if err := v.reserve(s, part.End.Offset); err != nil {
				return err
			}
			v.filed[s] = appendRange(v.filed[s], Range{part.First, part.End.Offset})
		}
	}
	v.moveLocalFloors(v.TopicByID(t.id)) // it may have grown
	return nil
}

func appendRange(ranges []Range, r Range) []Range {
	if n := len(ranges); n > 0 && ranges[n-1].Next == r.First {
		ranges[n-1].Next = r.Next
	} else if r.First < r.Next {
		ranges = append(ranges, r)
	}
	return ranges
}

func (v *Salvager) moveLocalFloors(t *Topic) {
	old, entries := v.Manifest(t.id), v.entries[t.id]
	var m Manifest
	if old != nil {
		m = *old
	} else {
		_, folder := entries[0].decode()
		m = Manifest{Topic: t.id, Name: t.Name(), Folder: folder, First: entries[0].number}
	}
	before := v.lostWith(t, m.Local)
	if before == 0 || t.MayHaveHoles() || !v.mayHaveEvicted(t) {
		return
	}
	least, last := v.lostWith(t, nil), (*TierFile)(nil)
	for _, h := range entries {
		f, _ := h.decode()
		if lost := v.lostWith(t, f.marks()); lost < least {
			least, last = lost, f
		}
	}
	if least >= before {
		return
	}
	verified := m.localOffsets()
	m.Evicted, m.Local = m.First, nil
	if last != nil {
		m.Evicted, m.Local = last.Number+1, last.marks()
	}
	if m.Evicted > m.Next { // the heads that counted these entries are lost
		m.Next, m.Ends = m.Evicted, last.tierEnds()
		m.Pending = nil
		v.countTierFiles(&m)
	}
	for i, p := range t.partitions {
		if r := (Range{p.FirstLocal(), m.local(i).Offset}); r.First < r.Next {
			v.reportLoss("the local copy of %s offsets %d to %d; they are read from the tier store, folder %s",
				p.name(), r.First, r.Next-1, m.Folder)
		}
	}
	if !reaches(verified, m.localOffsets()) {
		v.reportLoss("perhaps some of those messages of topic %s, since a repair does not read their files: "+
			"keep a copy of the damaged log until ayder check DIR --tier-to STORE has passed", t.Name())
	}
	v.setManifest(t.id, &m)
	if old == nil {
		v.tiers.asOf.Store(v.index - 1)
	}
}

// lostWith counts the messages that are neither in files below these local floors, nor in the log above them.
func (v *Salvager) lostWith(t *Topic, local []Mark) (n uint64) {
	for i, p := range t.partitions {
		first := min(max(markOf(local, i).Offset, p.Floor()), p.Next())
		unfiled := v.except(p.stream, Range{p.Floor(), first}, v.filed[p.stream])
		for _, r := range append(unfiled, v.except(p.stream, Range{first, p.Next()}, v.held[p.stream].ranges)...) {
			n += r.Next - r.First
		}
	}
	return n
}

// mayHaveEvicted is false for a topic that only uploads: its owner has not agreed that the files become the only copy.
// Lost frames may have changed that, and then the log lacks the oldest messages. Without a head even the floors are
// lost, so nothing tells which those were.
func (v *Salvager) mayHaveEvicted(t *Topic) bool {
	m := v.Manifest(t.id)
	if r, _ := v.TierRuleOf(t); m == nil || m.HasEvicted() || r.LocalMs > 0 || r.LocalBytes > 0 {
		return true
	}
	known := v.headKnownAt(t.id)
	stale := v.damage.EndUnknown || slices.ContainsFunc(v.damage.Holes, func(h Hole) bool { return h.Last > known })
	return stale && slices.ContainsFunc(t.partitions, func(p *Partition) bool {
		first := v.SkipGaps(p.stream, p.Floor())
		return contains(v.filed[p.stream], first) && !contains(v.held[p.stream].ranges, first)
	})
}

// giveUpEvicted makes gaps of the evicted messages that no entry leads to.
func (v *Salvager) giveUpEvicted(p *Partition) {
	for _, g := range v.except(p.stream, Range{p.Floor(), p.FirstLocal()}, v.filed[p.stream]) {
		v.reportLoss("%s offsets %d to %d, which were evicted; any files with them stay in the tier store",
			p.name(), g.First, g.Next-1)
		v.loseToGap(p, Gap(g))
	}
}

// rewindUploads has local messages uploaded again if their entry is lost, since no local floor could pass them. Entries
// must be in the order of their offsets, so it gives up all later ones too, but none that is evicted. Messages before
// such an entry were skipped, by a floor that is lost.
func (v *Salvager) rewindUploads(t *Topic, m *Manifest) {
	var evicted []Mark
	entries := v.entries[t.id]
	if n := sort.Search(len(entries), func(i int) bool { return entries[i].number >= m.Evicted }); n > 0 {
		f, _ := entries[n-1].decode()
		evicted = f.marks()
	}
	unfiled := make([]uint64, len(m.Ends)) // the first such offset, or the end
	for i, end := range m.Ends {
		p := t.partitions[i]
		unfiled[i] = end.Offset
		first := min(max(p.FirstLocal(), markOf(evicted, i).Offset), end.Offset)
		if rest := v.except(p.stream, Range{first, end.Offset}, v.filed[p.stream]); len(rest) > 0 {
			unfiled[i] = rest[0].First
		}
	}
	if reaches(unfiled, endOffsets(m.Ends)) {
		return
	}
	next, ends := m.First, make([]TierEnd, len(m.Ends))
	for _, h := range entries {
		f, _ := h.decode()
		if !reaches(unfiled, f.ends()) {
			break
		}
		next = h.number + 1
		copy(ends, f.tierEnds())
	}
	for i := range ends {
		p := t.partitions[i]
		if first := min(p.FirstLocal(), m.Ends[i].Offset); first > ends[i].Offset {
			ends[i] = TierEnd{Mark{first, p.MarkBelow(first).Bytes}, m.Ends[i].NewestMs}
		}
	}
	if m.Pending != nil {
		m.Next++
	}
	m.Ends, m.Pending = ends, nil
	s := ManifestStream(t.id)
	for _, r := range v.except(s, Range{next, m.Next}, nil) {
		v.addGap(s, Gap(r))
	}
	v.countTierFiles(m)
	v.reportLoss("the uploads of topic %s from file %d on, which will be repeated; "+
		"ayder topic tier --prune then removes the duplicates", m.Name, next)
}

// countTierFiles counts the files that have an entry and are not deleted.
func (v *Salvager) countTierFiles(m *Manifest) {
	m.Files, m.Bytes = 0, 0
	for _, h := range v.entries[m.Topic] {
		f, _ := h.decode()
		if h.number < m.Next && v.SkipGaps(ManifestStream(m.Topic), h.number) == h.number && !f.isBelow(m.Gone) {
			m.Files++
			m.Bytes += f.Bytes
		}
	}
}

func (f *TierFile) isBelow(offsets []uint64) bool {
	for i, part := range f.Parts {
		if part.First < part.End.Offset && (i >= len(offsets) || offsets[i] < part.End.Offset) {
			return false
		}
	}
	return true
}
