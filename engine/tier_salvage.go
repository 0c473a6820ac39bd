package engine

import (
	"encoding/binary"
	"errors"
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
// the stream and the offset of one that the log holds. Then it settles which messages the log has to hold.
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
		if err := errors.Join(v.restoreFloors(m.Topic, m.Gone), v.restoreFloors(m.Topic, m.Erased)); err != nil {
			return err
		}
	}
	for _, t := range v.Topics() {
		if err := v.fitLocalFloors(t); err != nil {
			return err
		}
	}
	return nil
}

// restoreFloors deletes again what the files have lost to floors whose commands are lost. Otherwise a file that counts
// as deleted would be needed.
func (v *Salvager) restoreFloors(topic uint32, floors []uint64) error {
	for i, offset := range floors {
		p, err := v.partition(record.Stream{Topic: topic, Partition: uint32(i)}, Sealed)
		if err != nil {
			return err
		}
		if p == nil || p.rocket != nil || offset <= p.Floor() {
			continue
		}
		v.skip(p, offset)
		body := binary.LittleEndian.AppendUint64(nil, p.MarkBelow(offset).Bytes)
		sec := section{Section: record.Section{Base: offset, Body: body}, index: v.index, timeMs: p.owner.timeMs}
		if err := p.applyFloor(sec); err != nil {
			return err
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
		t := v.TopicByID(m.Topic)
		if t != nil {
			m.Name = t.Name() // which is another if its creation is lost
		}
		for _, r := range v.tierFilesExcept(old, v.entryNumbers(m.Topic)) {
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
		if t != nil {
			v.rewindUploads(t, &m)
			v.fitManifest(t, &m)
		}
		v.setManifest(m.Topic, &m)
	}
}

func (v *Salvager) entryNumbers(topic uint32) (numbers []Range) {
	for _, h := range v.entries[topic] {
		numbers = appendRange(numbers, Range{h.number, h.number + 1})
	}
	return numbers
}

// headKnownAt is the index up to which a topic's head is known to be the newest.
func (v *Salvager) headKnownAt(topic uint32) uint64 {
	return max(v.headAt[topic], v.damage.Checkpoint, v.tiers.skipTo)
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
	known, stale := v.headKnownAt(m.Topic), false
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

// fitManifest takes back what a head's notes say of floors whose commands are lost, so that no file of a kept message
// counts as dead. It also counts bytes as the partitions do, which lack those of missing messages.
func (v *Salvager) fitManifest(t *Topic, m *Manifest) {
	m.Notes = slices.Clone(m.Notes)
	m.Ends, m.Local = slices.Clone(m.Ends), slices.Clone(m.Local)
	for i := range m.Notes {
		m.Notes[i].Floors = capToFloors(m.Notes[i].Floors, t)
	}
	if m.Pending != nil {
		m.Pending = new(*m.Pending)
		m.Pending.Parts = slices.Clone(m.Pending.Parts)
	}
	for i, p := range t.partitions {
		if v.skipped[p] && i < len(m.Ends) {
			m.Ends[i].Bytes = p.MarkBelow(m.Ends[i].Offset).Bytes
		}
		if v.skipped[p] && i < len(m.Local) {
			m.Local[i].Bytes = p.MarkBelow(m.Local[i].Offset).Bytes
		}
		if v.skipped[p] && m.Pending != nil && i < len(m.Pending.Parts) {
			end := &m.Pending.Parts[i].End
			end.Bytes = p.MarkBelow(end.Offset).Bytes
		}
	}
}

func capToFloors(offsets []uint64, t *Topic) (capped []uint64) {
	for i, offset := range offsets[:min(len(offsets), len(t.partitions))] {
		capped = append(capped, min(offset, t.partitions[i].Floor()))
	}
	return capped
}
