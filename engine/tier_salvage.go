package engine

import (
	"fmt"
	"maps"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

func (v *Salvager) prepareTierRule(sec *section) error {
	d := codec.NewReader(sec.Body)
	r, _ := readTierRule(&d)
	if d.Done() {
		return v.topicsUpTo(r.Topic, Sealed)
	}
	return nil // applying it says what is wrong
}

func (v *Salvager) prepareManifest(sec *section) error {
	if _, err := readManifestCommand(&sec.Section); err != nil {
		return err
	}
	v.headAt[uint32(sec.Base)] = sec.index
	return v.topicsUpTo(uint32(sec.Base), Sealed)
}

// reserveForManifests makes sure that no new message gets an offset that counts as uploaded, and that no new entry gets
// the stream and the offset of one that the log holds.
func (v *Salvager) reserveForManifests() error {
	for s, h := range v.held {
		if isManifest(s) {
			v.reserveTierFiles(s, h.ranges[len(h.ranges)-1].Next)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(v.tierFiles)) {
		if err := v.topicsUpTo(topic, Sealed); err != nil {
			return err
		}
	}
	for m := range v.Manifests() {
		for i, offset := range m.reached() {
			if err := v.reserve(record.Stream{Topic: m.Topic, Partition: uint32(i)}, offset); err != nil {
				return err
			}
		}
	}
	return nil
}

// reserveTierFiles notes that a manifest's stream has had entries below next.
func (v *Salvager) reserveTierFiles(s record.Stream, next uint64) {
	if topic := s.Topic - manifestTopics; topic > 0 && topic <= topicIDMax {
		v.tierFiles[topic] = max(v.tierFiles[topic], next)
	}
}

// giveUpTierFiles makes gaps of the entries that are not held, and of the numbers that lost frames may have given out.
func (v *Salvager) giveUpTierFiles() {
	for _, topic := range slices.Sorted(maps.Keys(v.tierFiles)) {
		if t := v.TopicByID(topic); t != nil && v.Manifest(topic) == nil && v.tierFiles[topic] > 0 {
			v.replaceLostHead(t)
		}
	}
	for old := range v.Manifests() {
		m, s := *old, ManifestStream(old.Topic)
		for _, r := range v.tierFilesExcept(old, v.held[s].ranges) {
			v.reportLoss("the entries of tiered files %d to %d of topic %s; the files stay in the store",
				r.First, r.Next-1, m.Name)
			v.addGap(s, Gap(r))
		}
		m.Next = max(m.Next, v.tierFiles[m.Topic])
		m.Next += v.unknownTierFiles(old, m.Next)
		if m.Next > old.Next {
			v.addGap(s, Gap{old.Next, m.Next}) // even if they are held: the next entry goes on from the head's ends
			m.Pending = nil
			v.reportLoss("perhaps the last uploads of topic %s, which will be repeated; "+
				"ayder topic tier --prune then removes the duplicates", m.Name)
		}
		v.fitManifest(&m)
		v.setManifest(m.Topic, &m)
	}
}

// replaceLostHead gives a topic whose stream has had entries a manifest that goes on behind them. The folder was lost
// with the head, so the new one is named after the repair.
func (v *Salvager) replaceLostHead(t *Topic) {
	next := v.tierFiles[t.id]
	folder := fmt.Sprintf("%s/repaired-%d-%d", t.Name(), t.id, v.shards[CatalogueShard].timeMs)
	v.setManifest(t.id, &Manifest{Topic: t.id, Name: t.Name(), Folder: folder, First: next, Next: next})
	v.tiers.asOf.Store(v.index - 1)
	v.reportLoss("the list of the tiered files of topic %s; they stay in the store, "+
		"and ayder topic tier --resume uploads the topic again to %s", t.Name(), folder)
}

// unknownTierFiles is how many numbers, from next on, the holes after a head may have given to files.
func (v *Salvager) unknownTierFiles(m *Manifest, next uint64) (n uint64) {
	known, stale := max(v.headAt[m.Topic], v.damage.Checkpoint, v.tiers.skipTo), false
	for _, h := range v.damage.Holes {
		if h.Last > known {
			stale = true
			if h.Ends == nil {
				n += h.BytesMax / manifestOverheadBytes
			}
		}
	}
	if stale && (m.Pending == nil || n > 0 || next > m.Next) {
		n++ // a pending file has a number, but no entry yet
	}
	return n
}

// fitManifest takes back what a head says of floors whose commands are lost, so that no file of a kept message counts
// as dead. It also counts bytes as the partitions do, which lack those of missing messages.
func (v *Salvager) fitManifest(m *Manifest) {
	t := v.TopicByID(m.Topic)
	if t == nil {
		return
	}
	m.Gone, m.Erased = capOffsets(m.Gone, t, (*Partition).Next), capOffsets(m.Erased, t, (*Partition).Floor)
	m.Notes, m.Ends = slices.Clone(m.Notes), slices.Clone(m.Ends)
	for i := range m.Notes {
		m.Notes[i].Floors = capOffsets(m.Notes[i].Floors, t, (*Partition).Floor)
	}
	if m.Pending != nil {
		m.Pending = new(*m.Pending)
		m.Pending.Parts = slices.Clone(m.Pending.Parts)
	}
	for i, p := range t.partitions {
		if v.skipped[p] && i < len(m.Ends) {
			m.Ends[i].Bytes = p.MarkBelow(m.Ends[i].Offset).Bytes
		}
		if v.skipped[p] && m.Pending != nil && i < len(m.Pending.Parts) {
			end := &m.Pending.Parts[i].End
			end.Bytes = p.MarkBelow(end.Offset).Bytes
		}
	}
}

func capOffsets(offsets []uint64, t *Topic, most func(*Partition) uint64) (capped []uint64) {
	for i, offset := range offsets[:min(len(offsets), len(t.partitions))] {
		capped = append(capped, min(offset, most(t.partitions[i])))
	}
	return capped
}
