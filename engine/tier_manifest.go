package engine

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// Manifest is the head of the list of a topic's uploaded files. One that the engine returns is immutable. Its lists are
// by partition, and may be shorter than a topic that has grown.
//
// The entries are the records of ManifestStream, so a file takes no memory. A repair may leave Gaps among them. The
// head stays as long as its topic, because the stream could not begin again, and then until its files are deleted.
type Manifest struct {
	Topic        uint32
	Name, Folder string // of the topic, and of its files
	Branch       string // of the log's history that may change the files

	First, Next uint64    // the entries that are kept
	Ends        []TierEnd // where uploading goes on
	Pending     *TierFile // is being uploaded; its number is Next

	Files, Bytes uint64 // in the store
	Skipped      uint64 // messages that were deleted before their upload

	Notes  []TierNote // at most TierNotesMax
	Gone   []uint64   // the files that are wholly below these offsets are deleted
	Erased []uint64   // no file has a message below these

	Evicted uint64 // the entries before this one were verified, and the log has let go of their messages
	Local   []Mark // the local floors: below them, messages are only in files

	Scrubbed uint64 // the last step of the scrub that is done, or 0
	Deleting bool   // dead files may have been deleted although Gone does not cover them
}

// TierEnd is behind all that is uploaded of a partition.
type TierEnd struct {
	Mark
	NewestMs uint64 // the highest timestamp so far
}

// TierNote says which messages were deleted by a time.
type TierNote struct {
	AtMs   uint64
	Floors []uint64
}

// TierFile is a manifest's entry.
type TierFile struct {
	Number          uint64 // its offset in the manifest's stream
	Name            string // in the folder
	Bytes, Messages uint64
	StoredMs        uint64     // the latest frame time in it
	Parts           []TierPart // one for every partition, so that a binary search finds an offset or a time

	// OldestMs is the lowest timestamp in it, or 0 if that is not known. A pending entry does not keep it.
	OldestMs uint64
}

// Part is empty if f is nil, or older than the partition.
func (f *TierFile) Part(partition int) TierPart {
	if f == nil || partition >= len(f.Parts) {
		return TierPart{}
	}
	return f.Parts[partition]
}

// TierPart is what a file has of a partition: nothing if First is End.Offset.
type TierPart struct {
	First    uint64
	NewestMs uint64
	End      TierEnd
}

// Errors of PutManifest.
var (
	ErrManifestChanged = errors.New("the manifest has changed meanwhile")
	ErrBadManifest     = errors.New("invalid change of a manifest")
)

// manifestTopics is where the topic ids of manifests begin: above those of topics, and below those of journals.
const manifestTopics = 1 << 30

// ManifestStream has the entries of a topic's manifest. It belongs to the catalogue's shard.
func ManifestStream(topic uint32) record.Stream { return record.Stream{Topic: manifestTopics + topic} }

func isManifest(s record.Stream) bool { return s.Topic >= manifestTopics && !IsJournal(s) }

// End is behind the partition's last applied message.
func (p *Partition) End() Mark { return p.MarkBelow(p.Next()) }

func (m *Manifest) hasFiles() bool { return m != nil && (m.Files > 0 || m.Pending != nil) }

// manifestList maps topic ids to heads, in blocks like a topicList. It is immutable, and may be nil.
type manifestList struct {
	chunks []*[topicsPerChunk]*Manifest
	bytes  int64 // of memory
}

func (l *manifestList) get(topic uint32) *Manifest {
	if at := int(topic / topicsPerChunk); l != nil && at < len(l.chunks) && l.chunks[at] != nil {
		return l.chunks[at][topic%topicsPerChunk]
	}
	return nil
}

func (l *manifestList) all(yield func(*Manifest) bool) {
	for i := 0; l != nil && i < len(l.chunks); i++ {
		for j := 0; l.chunks[i] != nil && j < topicsPerChunk; j++ {
			if m := l.chunks[i][j]; m != nil && !yield(m) {
				return
			}
		}
	}
}

// with returns a copy with m as the topic's head, or with none.
func (l *manifestList) with(topic uint32, m *Manifest) *manifestList {
	n, at := &manifestList{}, int(topic/topicsPerChunk)
	if l != nil {
		n.chunks, n.bytes = slices.Clone(l.chunks), l.bytes
	}
	if at < len(n.chunks) && n.chunks[at] != nil {
		n.chunks[at] = new(*n.chunks[at])
	}
	n.set(topic, m)
	if *n.chunks[at] == [topicsPerChunk]*Manifest{} {
		n.chunks[at] = nil
	}
	return n
}

// set changes a list that nobody else knows yet.
func (l *manifestList) set(topic uint32, m *Manifest) {
	at := int(topic / topicsPerChunk)
	l.chunks = append(l.chunks, make([]*[topicsPerChunk]*Manifest, max(at+1-len(l.chunks), 0))...)
	if l.chunks[at] == nil {
		l.chunks[at] = new([topicsPerChunk]*Manifest)
	}
	l.bytes += m.memoryBytes() - l.get(topic).memoryBytes()
	l.chunks[at][topic%topicsPerChunk] = m
}

// Manifest returns the head for a topic's id, or nil. Any goroutine may ask; it does not allocate.
func (e *Engine) Manifest(topic uint32) *Manifest { return e.tiers.manifests.Load().get(topic) }

// Manifests yields the heads by topic id, also those of deleted topics. Any goroutine may ask.
func (e *Engine) Manifests() iter.Seq[*Manifest] { return e.tiers.manifests.Load().all }

func (e *Engine) setManifest(topic uint32, m *Manifest) {
	e.tiers.manifests.Store(e.tiers.manifests.Load().with(topic, m))
}

// manifestFloor is FloorOf for a manifest's stream.
func (e *Engine) manifestFloor(s record.Stream) (offset uint64, kept bool) {
	topic := s.Topic - manifestTopics
	deleted := e.catalogue.deleted(topic) // first: a head can appear until then
	if m := e.Manifest(topic); m != nil {
		return m.First, true
	}
	return 0, !deleted
}

// tierFilesExcept lists the kept entries that are not in the given ranges.
func (e *Engine) tierFilesExcept(m *Manifest, ranges []Range) []Range {
	return e.except(ManifestStream(m.Topic), Range{m.First, m.Next}, ranges)
}

func (e *Engine) missingTierFiles(held func(record.Stream) Range) string {
	for m := range e.Manifests() {
		if m.First < m.Next && len(e.tierFilesExcept(m, []Range{held(ManifestStream(m.Topic))})) > 0 {
			return "the list of the tiered files of topic " + m.Name
		}
	}
	return ""
}

// PutManifest replaces old, which is nil if there is no head yet, with a copy of next, and appends file unless it is
// nil. It returns that copy, which is the head once the batch is applied. If next is nil, it drops the manifest of a
// deleted topic. Tiering must be nil. Only a topic that is tiered may evict.
// Errors: ErrManifestChanged, ErrNoTopic, ErrUntierable, ErrBadManifest.
func (c *Catalogue) PutManifest(
	open Opener, topic uint32, old, next *Manifest, file *TierFile,
) (*record.Batch, *Manifest, error) {
	if err := c.admitManifest(topic, old, next, file); err != nil {
		return nil, nil, err
	}
	var body, entry, key []byte
	if next != nil {
		body = next.appendTo(nil)
		d := codec.NewReader(body)
		next = readManifest(&d, topic)
		if !d.Done() {
			return nil, nil, fmt.Errorf("%w: the head is inconsistent, or exceeds a limit", ErrBadManifest)
		}
	}
	if file != nil {
		entry, key = file.entryIn(next.Folder), file.entryKey()
		if _, err := ReadTierFile(&record.Record{Value: entry}); err != nil {
			return nil, nil, fmt.Errorf("%w: the entry is inconsistent, or exceeds a limit", ErrBadManifest)
		}
	}
	b, err := open(len(body) + len(key) + len(entry) + manifestOverheadBytes)
	if err != nil {
		return nil, nil, err
	}
	if file != nil { // It has no time, which a new leader would take for a message's.
		b.AppendRecord(ManifestStream(topic), file.Number, &record.Record{HasKey: key != nil, Key: key, Value: entry})
	}
	b.AppendCommand(record.SectionManifest, record.Stream{}, uint64(topic), body)
	c.engine.tiers.pending = pendingTier{batch: b, head: next}
	return b, next, nil
}

func (c *Catalogue) admitManifest(topic uint32, old, next *Manifest, file *TierFile) error {
	t := c.get(topic)
	switch {
	case c.engine.Manifest(topic) != old:
		return ErrManifestChanged
	case old == nil && (t == nil || c.Deleting(topic) != nil):
		return ErrNoTopic
	case next == nil && (t != nil || file != nil):
		return fmt.Errorf("%w: it can be dropped only after its topic, and without an entry", ErrBadManifest)
	case next == nil:
		return nil
	case old == nil:
		old = &Manifest{Topic: topic, Name: t.Name(), Folder: next.Folder}
	}
	if t != nil && next.hasFiles() && !old.hasFiles() && (t.Mode() == Rocket || c.mayGetHoles(t)) {
		return untierable(t, c.whyUntierable(t))
	}
	if why := next.whyNotAfter(old, file); why != "" {
		return fmt.Errorf("%w: %s", ErrBadManifest, why)
	}
	for i, offset := range next.reached() {
		if t != nil && (i >= len(t.partitions) || offset > t.partitions[i].Next()) {
			return fmt.Errorf("%w: partition %d has not reached offset %d", ErrBadManifest, i, offset)
		}
	}
	if t != nil && next.evictedSince(old) > 0 {
		return c.admitEviction(t)
	}
	return nil
}

// whyNotAfter returns "" if m only moves forward from old.
func (m *Manifest) whyNotAfter(old *Manifest, file *TierFile) string {
	switch {
	case m.Topic != old.Topic || m.Name != old.Name || m.Folder != old.Folder:
		return "its topic or folder is another"
	case file == nil && m.Next != old.Next, file != nil && (file.Number != old.Next || m.Next != old.Next+1):
		return "its entries are not numbered in a row"
	case m.First < old.First || m.Skipped < old.Skipped:
		return "its first entry or its count of skipped messages goes back"
	case !reaches(endOffsets(m.Ends), endOffsets(old.Ends)):
		return "an end goes back"
	case !reaches(m.Gone, old.Gone) || !reaches(m.Erased, old.Erased):
		return "what is deleted or erased goes back"
	case m.Evicted < old.Evicted || !reaches(m.localOffsets(), old.localOffsets()):
		return "what is evicted goes back"
	case m.Evicted > m.Next || !reaches(endOffsets(m.Ends), m.localOffsets()):
		return "it evicts what is not uploaded"
	case !file.follows(old.Ends) || !m.Pending.follows(m.Ends):
		return "a file repeats offsets"
	case !reaches(endOffsets(m.Ends), file.ends()):
		return "its ends are not behind its last file"
	}
	return ""
}

// reaches reports whether no offset of a is below that of b. A missing one is 0.
func reaches(a, b []uint64) bool {
	for i, offset := range b {
		if offset > 0 && (i >= len(a) || a[i] < offset) {
			return false
		}
	}
	return true
}

func endOffsets(ends []TierEnd) (offsets []uint64) {
	for _, end := range ends {
		offsets = append(offsets, end.Offset)
	}
	return offsets
}

// follows reports whether f, which may be nil, has nothing below the ends.
func (f *TierFile) follows(ends []TierEnd) bool {
	for i := 0; f != nil && i < min(len(f.Parts), len(ends)); i++ {
		if f.Parts[i].First < ends[i].Offset {
			return false
		}
	}
	return true
}

func (f *TierFile) ends() (offsets []uint64) {
	for i := 0; f != nil && i < len(f.Parts); i++ {
		offsets = append(offsets, f.Parts[i].End.Offset)
	}
	return offsets
}

// reached returns the offsets below which messages are uploaded, or may be.
func (m *Manifest) reached() []uint64 {
	offsets := endOffsets(m.Ends)
	for i, offset := range m.Pending.ends() {
		if i == len(offsets) {
			offsets = append(offsets, 0)
		}
		offsets[i] = max(offsets[i], offset)
	}
	return offsets
}

func (e *Engine) applyManifest(sec section) error {
	if sec.alreadyRestored(e.tiers.skipTo) {
		return nil
	}
	m, err := readManifestCommand(&sec.Section)
	if err != nil {
		return err
	}
	topic := uint32(sec.Base)
	if topic > e.catalogue.topics().last {
		return fmt.Errorf("manifest of topic %d: no such topic: %w", topic, ErrDiverged)
	}
	if own := e.tiers.pending.head; sec.live && own != nil {
		m = own // which its writer holds, to name it in the next change
	}
	e.tiers.asOf.Store(sec.index)
	e.tiers.pending = pendingTier{}
	evicted := m.evictedSince(e.Manifest(topic))
	e.setManifest(topic, m)
	e.freed.Add(evicted) // afterwards, so that the pass which this starts sees the floors
	return nil
}
