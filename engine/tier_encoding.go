package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// docs/FORMAT.md specifies these encodings.

const (
	tiersTag    = 46
	tierVersion = 1 // begins a rule, a head and an entry
)

// Limits of a manifest.
const (
	TierNotesMax     = 32
	tierTextBytesMax = 1024 // a folder, a file's name or a branch

	manifestOverheadBytes = 2*(record.SectionHeaderBytes+8) + record.RecordHeaderBytes

	// ManifestBytesMax is the most that PutManifest adds to a batch. A partition has an end, two parts, what is gone
	// and erased, a local floor, and a floor in each note.
	ManifestBytesMax = TopicPartitionsMax*(3+2*5+2+2+TierNotesMax)*binary.MaxVarintLen64 + 8*tierTextBytesMax
)

func (m *Manifest) appendTo(b []byte) []byte {
	b = appendPrefixed(appendUvarints(b, tierVersion), m.Name, m.Folder, m.Branch)
	b = appendUvarints(b, m.First, m.Next, m.Files, m.Bytes, m.Skipped, uint64(len(m.Ends)))
	for _, end := range m.Ends {
		b = end.appendTo(b)
	}
	b = appendUvarints(b, uint64(len(m.Notes)))
	for _, note := range m.Notes {
		b = appendByPartition(appendUvarints(b, note.AtMs), note.Floors)
	}
	b = appendByPartition(appendByPartition(b, m.Gone), m.Erased)
	b = appendUvarints(b, m.Evicted, uint64(len(m.Local)))
	for _, floor := range m.Local {
		b = appendUvarints(b, floor.Offset, floor.Bytes)
	}
	b = append(appendUvarints(b, m.Scrubbed), flagIf(m.Deleting, 1), flagIf(m.Pending != nil, 1))
	if m.Pending != nil {
		b = m.Pending.appendTo(b)
	}
	return b
}

func readManifest(d *codec.Reader, topic uint32) *Manifest {
	d.Require(d.Uvarint() == tierVersion)
	m := &Manifest{
		Topic: topic, Name: readTierText(d), Folder: readTierText(d), Branch: readTierText(d),
		First: d.Uvarint(), Next: d.Uvarint(), Files: d.Uvarint(), Bytes: d.Uvarint(), Skipped: d.Uvarint(),
		Ends: readList(d, TopicPartitionsMax, readTierEnd), Notes: readList(d, TierNotesMax, readTierNote),
		Gone: readByPartition(d), Erased: readByPartition(d),
		Evicted: d.Uvarint(), Local: readList(d, TopicPartitionsMax, readLocalFloor),
		Scrubbed: d.Uvarint(), Deleting: d.Bool(),
	}
	if d.Bool() {
		m.Pending = readTierFile(d)
		d.Require(m.Pending.Number == m.Next)
	}
	d.Require(ValidName(m.Name) && m.Folder != "" && m.First <= m.Next && m.Evicted <= m.Next)
	return m
}

// readManifestCommand returns nil for a command that drops the manifest.
func readManifestCommand(sec *record.Section) (m *Manifest, err error) {
	d := codec.NewReader(sec.Body)
	if d.Len() > 0 {
		m = readManifest(&d, uint32(sec.Base))
	}
	if !d.Done() || sec.Stream != (record.Stream{}) || sec.Base == 0 || sec.Base > topicIDMax {
		return nil, fmt.Errorf("manifest of topic %d in %d bytes: %w", sec.Base, len(sec.Body), record.ErrMalformed)
	}
	return m, nil
}

func (f *TierFile) appendTo(b []byte) []byte {
	b = appendPrefixed(appendUvarints(b, tierVersion, f.Number), f.Name)
	b = appendUvarints(b, f.Bytes, f.Messages, f.StoredMs, uint64(len(f.Parts)))
	for _, part := range f.Parts {
		b = part.End.appendTo(appendUvarints(b, part.First, part.NewestMs))
	}
	return b
}

// ReadTierFile decodes a record of a ManifestStream. The result shares no memory with it.
func ReadTierFile(m *record.Record) (*TierFile, error) {
	f, _, err := readTierEntry(m.Value)
	if err == nil {
		f.OldestMs, _ = binary.Uvarint(m.Key)
	}
	return f, err
}

// entryKey is the key of the file's record. Earlier releases ignore that, whereas they refuse a longer value.
func (f *TierFile) entryKey() []byte {
	if f.OldestMs == 0 {
		return nil
	}
	return binary.AppendUvarint(nil, f.OldestMs)
}

// entryIn is the value of the file's record. The folder lets a repair find the file when all heads are lost.
func (f *TierFile) entryIn(folder string) []byte { return appendPrefixed(f.appendTo(nil), folder) }

func readTierEntry(value []byte) (f *TierFile, folder string, err error) {
	d := codec.NewReader(value)
	f, folder = readTierFile(&d), readTierText(&d)
	if d.Done() && folder != "" {
		return f, folder, nil
	}
	return nil, "", fmt.Errorf("entry of a manifest in %d bytes: %w", len(value), record.ErrMalformed)
}

func readTierFile(d *codec.Reader) *TierFile {
	d.Require(d.Uvarint() == tierVersion)
	f := &TierFile{
		Number: d.Uvarint(), Name: readTierText(d), Bytes: d.Uvarint(), Messages: d.Uvarint(), StoredMs: d.Uvarint(),
		Parts: readList(d, TopicPartitionsMax, readTierPart),
	}
	d.Require(f.Name != "")
	return f
}

func readTierPart(d *codec.Reader) TierPart {
	part := TierPart{First: d.Uvarint(), NewestMs: d.Uvarint(), End: readTierEnd(d)}
	d.Require(part.First <= part.End.Offset)
	return part
}

func (e TierEnd) appendTo(b []byte) []byte { return appendUvarints(b, e.Offset, e.Bytes, e.NewestMs) }

func readTierEnd(d *codec.Reader) TierEnd {
	return TierEnd{Mark{d.Uvarint(), d.Uvarint()}, d.Uvarint()}
}

func readLocalFloor(d *codec.Reader) Mark { return Mark{d.Uvarint(), d.Uvarint()} }

func readTierNote(d *codec.Reader) TierNote { return TierNote{d.Uvarint(), readByPartition(d)} }

func readTierText(d *codec.Reader) string { return string(readText(d, tierTextBytesMax)) }

func appendByPartition(b []byte, offsets []uint64) []byte {
	return appendUvarints(appendUvarints(b, uint64(len(offsets))), offsets...)
}

func readByPartition(d *codec.Reader) []uint64 {
	return readList(d, TopicPartitionsMax, (*codec.Reader).Uvarint)
}

// readList reads a count and that many items. It returns nil for none.
func readList[T any](d *codec.Reader, most int, read func(*codec.Reader) T) []T {
	n := readCount(d)
	d.Require(n <= most)
	if n == 0 || d.Failed() {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = read(d)
	}
	return list
}

// captureTiers encodes, in the part of the catalogue's shard, with numbers as varints:
//
//	extension 46  as_of | rules | × rule: those of topics by id, then patterns by precedence | to the end: manifests
//	manifest      topic | head | gaps | × ( first | next ); by topic
func captureTiers(c *Capture) encoder {
	e := c.engine
	if !c.includesCatalogue() || !e.TiersInUse() {
		return nil
	}
	asOf := e.tiers.asOf.Load()
	patterns, manifests := e.TierPatterns(), e.Manifests()
	return func(dst []byte) []byte {
		var rules []TierRule
		for t := range c.topics.all {
			if t.tier != nil {
				rules = append(rules, *t.tier)
			}
		}
		rules = append(rules, patterns...)
		dst = appendUvarints(dst, asOf, uint64(len(rules)))
		for _, r := range rules {
			dst = c.encoding.appended(r.appendTo(dst, true))
		}
		for m := range manifests {
			gaps := e.Gaps(ManifestStream(m.Topic), m.First)
			dst = appendUvarints(m.appendTo(appendUvarints(dst, uint64(m.Topic))), uint64(len(gaps)))
			for _, g := range gaps {
				dst = appendUvarints(dst, g.First, g.Next)
			}
			dst = c.encoding.appended(dst)
		}
		return dst
	}
}

var errTiers = fmt.Errorf("tier rules and manifests: %w", record.ErrMalformed)

func restoreTiers(e *Engine, d *codec.Reader) error {
	asOf := d.Uvarint()
	if asOf == 0 || e.TiersInUse() {
		return errTiers
	}
	e.tiers.asOf.Store(asOf)
	e.tiers.skipTo = asOf
	var patterns []TierRule
	for range readCount(d) {
		switch r, keep := readTierRule(d); {
		case d.Failed() || !keep || (r.Glob != "" && !mayFollow(patterns, r.Glob)):
			return errTiers
		case r.Glob != "":
			patterns = append(patterns, r)
		default:
			if err := e.setOwnTierRule(r, true); err != nil {
				return err
			}
		}
	}
	e.tiers.patterns.Store(newGlobTable(patterns))
	return e.restoreManifests(d)
}

func (e *Engine) restoreManifests(d *codec.Reader) error {
	list := &manifestList{}
	for before := uint32(0); d.Len() > 0; {
		m := readManifest(d, readUint32(d))
		d.Require(before < m.Topic && m.Topic <= e.catalogue.topics().last)
		end := uint64(0)
		for range readCount(d) {
			g := Gap{d.Uvarint(), d.Uvarint()}
			if d.Failed() || g.First < end || g.Next <= g.First || g.Next > m.Next {
				return errTiers
			}
			e.addGap(ManifestStream(m.Topic), g)
			end = g.Next
		}
		if d.Failed() {
			return errTiers
		}
		list.set(m.Topic, m)
		before = m.Topic
	}
	e.tiers.manifests.Store(list)
	return nil
}
