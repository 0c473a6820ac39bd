package broker

import (
	"errors"
	"fmt"

	"ayder/engine"
	"ayder/internal/record"
)

// ManifestSearch finds an entry of a manifest. It reads only the log, and blocks.
type ManifestSearch struct {
	Manifest *engine.Manifest
	Log      Reader
	Engine   interface {
		FloorOf(record.Stream) (offset uint64, kept bool)
		SkipGaps(s record.Stream, offset uint64) uint64
	}
	// Hint is the number of an entry that is known not to be later, plus one; zero if there is none. From there the
	// search takes doubling steps, so the next entry costs two reads.
	Hint uint64
}

// First returns the first entry that is reached, and the one before it; either may be nil. All entries after one that
// is reached must be so too, which holds for a comparison with a part's First or End. It passes the entries that a
// repair has taken out, or that are dropped meanwhile. Beside an error, before may be an earlier one.
func (q ManifestSearch) First(reached func(*engine.TierFile) bool) (before, found *engine.TierFile, _ error) {
	m := q.Manifest
	if m == nil {
		return nil, nil, nil
	}
	s := engine.ManifestStream(m.Topic)
	low, high := m.First, m.Next
	step := high
	if q.Hint > 0 {
		low, step = max(low, q.Hint-1), 0
	}
	for low < high {
		middle := low + min(step, (high-low)/2)
		number := q.Engine.SkipGaps(s, middle)
		if number >= high {
			high = middle
			continue
		}
		switch f, err := ReadManifestEntry(q.Log, s, number); {
		case err != nil && q.isDropped(s, number):
			low = number + 1
		case err != nil:
			return before, nil, fmt.Errorf("entry %d in the list of the tiered files of %s cannot be read: %w",
				number, m.Folder, err)
		case reached(f):
			found, high = f, middle
		default:
			before, low = f, number+1
			if number >= q.Hint {
				step = min(2*step+1, m.Next)
			}
		}
	}
	return before, found, nil
}

// Holding returns the entry of the file that an offset of a partition was put into. There is none for an offset that
// was skipped, or whose entry is lost. before is the last one that ends at the offset or below, as in First.
func (q ManifestSearch) Holding(partition int, offset uint64) (before, in *engine.TierFile, err error) {
	before, in, err = q.First(func(f *engine.TierFile) bool { return f.Part(partition).End.Offset > offset })
	if in.Part(partition).First > offset {
		in = nil
	}
	return before, in, err
}

func (q ManifestSearch) isDropped(s record.Stream, number uint64) bool {
	floor, kept := q.Engine.FloorOf(s)
	return !kept || number < floor
}

var errNoEntry = errors.New("it is missing")

// SectionReader is the part of a Reader that a log without a server has too.
type SectionReader interface {
	Read(s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool) (next uint64, err error)
}

// ReadManifestEntry blocks.
func ReadManifestEntry(log SectionReader, s record.Stream, number uint64) (f *engine.TierFile, err error) {
	err = errNoEntry
	_, readErr := log.Read(s, number, number+1, true, func(sec record.Section) bool {
		it := sec.Records()
		it.Skip(int(number - sec.Base))
		if m, ok := it.Next(); ok {
			f, err = engine.ReadTierFile(&m)
		}
		return false
	})
	if readErr != nil {
		return nil, readErr
	}
	return f, err
}
