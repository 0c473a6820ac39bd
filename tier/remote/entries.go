package remote

import (
	"errors"
	"sync"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// entries searches manifests. It has its own reader of the log, because all workers may be waiting for it.
type entries struct {
	engine    State
	newReader func() broker.Reader

	mu     sync.Mutex // held while the log is read
	log    broker.Reader
	closed bool
}

// place is what a file has of a partition.
type place struct {
	partition
	name        string
	number      uint64
	first, next uint64
}

func (p place) path() string { return p.folder + "/" + p.name }

// oldFilesMax is how many files one call of locate skips one by one.
const oldFilesMax = 1024

var errNoEntry = errors.New("it is missing")

// locate returns the file that has an offset, or else a higher offset below which all messages are older than sinceMs.
// hint is the number of a file that is known not to be later, plus one; zero if there is none.
func (es *entries) locate(at position, sinceMs, hint uint64) (p place, skipTo uint64, _ error) {
	part := func(f *engine.TierFile) (part engine.TierPart) {
		if f != nil && int(at.stream.Partition) < len(f.Parts) {
			part = f.Parts[at.stream.Partition]
		}
		return part
	}
	offset := at.offset
	for range oldFilesMax {
		before, f, err := es.search(at.stream.Topic, hint, func(f *engine.TierFile) bool {
			end := part(f).End
			return end.Offset > offset && end.NewestMs >= sinceMs
		})
		if err != nil {
			return p, 0, err
		}
		offset = max(offset, part(before).End.Offset)
		found := part(f)
		listed := f != nil && found.First <= offset
		if listed && found.NewestMs < sinceMs { // an earlier file has a message from the future
			offset, hint = found.End.Offset, f.Number+1
			continue
		}
		if offset > at.offset {
			break
		}
		if !listed {
			return p, 0, problem.Damaged.With(
				"offset %d of partition %d was evicted, and no file of %s is listed for it",
				offset, at.stream.Partition, at.folder)
		}
		return place{at.partition, f.Name, f.Number, found.First, found.End.Offset}, 0, nil
	}
	return p, offset, nil
}

// search returns the first entry that is reached, and one before it; either may be nil. All entries after one that is
// reached must be so too. From a hint it takes doubling steps, so the next file costs two reads.
func (es *entries) search(
	topic uint32, hint uint64, reached func(*engine.TierFile) bool,
) (before, found *engine.TierFile, _ error) {
	m := es.engine.Manifest(topic)
	if m == nil {
		return nil, nil, nil
	}
	s := engine.ManifestStream(topic)
	low, high := m.First, m.Next
	step := high
	if hint > 0 {
		low, step = max(low, hint-1), 0
	}
	for low < high {
		middle := low + min(step, (high-low)/2)
		number := es.engine.SkipGaps(s, middle)
		if number >= high {
			high = middle
			continue
		}
		switch f, err := es.read(s, number); {
		case err != nil && es.isDropped(s, number):
			low = number + 1
		case errors.Is(err, errStopping):
			return nil, nil, err
		case err != nil:
			return nil, nil, problem.Damaged.With("entry %d in the list of the tiered files of %s cannot be read: %v",
				number, m.Folder, err)
		case reached(f):
			found, high = f, middle
		default:
			before, low = f, number+1
			if f.Number >= hint {
				step = min(2*step+1, m.Next)
			}
		}
	}
	return before, found, nil
}

func (es *entries) isDropped(s record.Stream, number uint64) bool {
	floor, kept := es.engine.FloorOf(s)
	return !kept || number < floor
}

func (es *entries) read(s record.Stream, number uint64) (f *engine.TierFile, err error) {
	es.mu.Lock()
	defer es.mu.Unlock()
	if es.closed {
		return nil, errStopping
	}
	if es.log == nil {
		es.log = es.newReader()
	}
	err = errNoEntry
	_, readErr := es.log.Read(s, number, number+1, true, func(sec record.Section) bool {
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

func (es *entries) close() {
	es.mu.Lock()
	defer es.mu.Unlock()
	es.closed = true
	if log, ok := es.log.(interface{ Close() }); ok {
		log.Close()
	}
}
