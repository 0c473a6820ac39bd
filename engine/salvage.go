package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"ayder/internal/record"
)

// Salvager replays a log with missing frames into an engine on which no loop runs, and reports what is lost.
//
// A later section often implies what the missing ones did: records at offset 90 prove that 90 came before, and a
// topic's id proves that it was created. So the state is first advanced until the section is consistent with it, and
// the section is then applied as usual. A command that still does not fit is dropped.
//
// The loss is the difference between what the state says the log has and what its frames hold. So damage that a
// checkpoint covers is known down to the offset, and costs nothing if those messages were deleted.
type Salvager struct {
	*Engine
	index   uint64 // of the frame being applied; in Finish, one above the log's end
	frameMs uint64 // the time of the last frame that was begun
	held    map[record.Stream]heldRecords
	lacking []Range  // see NoteMissing
	dropped []uint64 // indexes of frames with a command that depended on a missing one
	damage  Damage
	lost    []string

	unnamed      []uint32            // ids of topics whose creation is missing
	blank        []uint64            // ids of missing schemas
	skipped      map[*Partition]bool // their byte counts lack the missing messages
	streamLosses map[string]*streamLoss
	lostSteps    map[uint32]bool   // by pipeline: some of its journaled steps are missing
	headAt       map[uint32]uint64 // by topic: the index of its manifest's last command
	tierFiles    map[uint32]uint64 // by topic: the end that its manifest's stream is known to have had

	entries map[uint32][]heldEntry    // by topic
	filed   map[record.Stream][]Range // the offsets that these lead to
}

// Range is the offsets from First up to but not including Next.
type Range struct{ First, Next uint64 }

// heldRecords is what the log still has of one stream.
type heldRecords struct {
	ranges []Range
	first  uint64  // index of the first frame with any
	index  uint64  // of the last one
	spans  []Range // ranges, joined where the log lacks no index in between, so that what is missing was removed
}

// Damage says where a log lacks frames.
type Damage struct {
	Checkpoint uint64 // index of the checkpoint that the engine was restored from, or 0
	End        uint64 // the last index that is known
	EndUnknown bool   // there may have been later frames
	Holes      []Hole
}

// Hole is a run of missing frames.
type Hole struct {
	First, Last uint64
	BytesMax    uint64                   // that they can have taken
	Ends        map[record.Stream]uint64 // where the streams ended after them; nil if that is not known
}

// NewSalvager continues from the state of e.
func NewSalvager(e *Engine) *Salvager {
	return &Salvager{
		Engine: e, held: map[record.Stream]heldRecords{}, skipped: map[*Partition]bool{},
		streamLosses: map[string]*streamLoss{}, lostSteps: map[uint32]bool{},
		headAt: map[uint32]uint64{}, tierFiles: map[uint32]uint64{},
		entries: map[uint32][]heldEntry{}, filed: map[record.Stream][]Range{},
	}
}

// NoteMissing says for which indexes no file stands, whether they are lost or were dropped. The ranges are in order.
// NotePresent must know those that lie between frames.
func (v *Salvager) NoteMissing(indexes []Range) { v.lacking = indexes }

// lacksBetween reports whether an index between two others is lacking.
func (v *Salvager) lacksBetween(after, before uint64) bool {
	i := sort.Search(len(v.lacking), func(i int) bool { return v.lacking[i].Next > after+1 })
	return i < len(v.lacking) && v.lacking[i].First < before
}

// NotePresent notes that the log still has the records of f. It must be given every frame that is left, in order,
// including those that the checkpoint covers.
func (v *Salvager) NotePresent(f record.Frame) error {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type != record.SectionRecords {
			continue
		}
		if sec.IsCompressed() {
			v.compressedUsed.Store(true)
		}
		if isManifest(sec.Stream) {
			v.noteEntries(&sec)
		}
		h := v.held[sec.Stream]
		ranges, next := h.ranges, sec.Base+uint64(sec.Count)
		switch n := len(ranges); {
		case n == 0 || ranges[n-1].Next < sec.Base:
			ranges = append(ranges, Range{sec.Base, next})
		case ranges[n-1].Next == sec.Base:
			ranges[n-1].Next = next
		default:
			return fmt.Errorf(
				"the files come from two different histories: index %d repeats offset %d", f.Index, sec.Base)
		}
		if len(h.spans) == 0 || v.lacksBetween(h.index, f.Index) {
			h.spans = append(h.spans, Range{First: sec.Base})
		}
		h.spans[len(h.spans)-1].Next = next
		v.held[sec.Stream] = heldRecords{ranges, cmp.Or(h.first, f.Index), f.Index, h.spans}
	}
	return nil
}

// Apply applies the next frame that there is. An error means that its records contradict the state.
func (v *Salvager) Apply(f record.Frame) error {
	v.index, v.frameMs = f.Index, f.TimeMs
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		err := handlerOf(&sec).salvage(v, section{Section: sec, index: f.Index, timeMs: f.TimeMs})
		if err != nil && sec.Type == record.SectionRecords {
			return fmt.Errorf("index %d, stream %v: %w", f.Index, sec.Stream, err)
		}
		if err != nil {
			v.dropped = append(v.dropped, f.Index)
		}
	}
	for _, s := range v.shards {
		s.finish(&f)
	}
	return it.Err()
}

// Finish removes from the state what is lost, so that a server can start from it. It describes each loss, for people.
func (v *Salvager) Finish(d Damage) (lost []string, err error) {
	v.damage, v.index = d, d.End+1
	err = v.finish()
	return v.lost, err
}

func (v *Salvager) finish() error {
	for _, h := range v.damage.Holes {
		v.reportLoss("log indexes %d to %d, with any commands and changes of keys or streams in them", h.First, h.Last)
		for s, next := range h.Ends {
			if err := v.reserve(s, next); err != nil {
				return err
			}
		}
	}
	for _, k := range kinds {
		if err := k.repair.reserve(v); err != nil {
			return err
		}
	}
	if v.damage.EndUnknown {
		v.reportLoss("log indexes %d and later, if there were any", v.damage.End+1)
	}
	for _, index := range slices.Compact(v.dropped) {
		v.reportLoss("a command at log index %d, which depends on a lost one", index)
	}
	for _, k := range kinds {
		k.repair.giveUp(v)
	}
	return nil
}

func (v *Salvager) reportLoss(format string, args ...any) {
	v.lost = append(v.lost, fmt.Sprintf(format, args...))
}

// contains reports whether offset is in one of the ranges, which are in order.
func contains(ranges []Range, offset uint64) bool {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].Next > offset })
	return i < len(ranges) && ranges[i].First <= offset
}
