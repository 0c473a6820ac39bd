package remote

import (
	"sync"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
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

// skippedFilesMax is how many files one call of locate skips one by one.
const skippedFilesMax = 1024

// locate returns the file that has a miss, or else a higher offset below which all messages are outside its times, or
// deleted. hint is the number of a file that is known not to be later, plus one; zero if there is none.
func (es *entries) locate(at *miss, hint uint64) (p place, skipTo uint64, _ error) {
	n, offset := int(at.stream.Partition), at.offset
	for i := 0; i < skippedFilesMax && offset < at.end; i++ {
		before, f, err := es.search(at.stream.Topic, hint, func(f *engine.TierFile) bool {
			end := f.Part(n).End
			return end.Offset > offset && end.NewestMs >= at.sinceMs
		})
		if err != nil {
			return p, 0, err
		}
		offset = max(offset, before.Part(n).End.Offset)
		found := f.Part(n)
		listed := f != nil && found.First <= offset
		if listed && at.skips(f.OldestMs, found.NewestMs) { // too late, or an earlier file has a time in the future
			offset, hint = found.End.Offset, f.Number+1
			continue
		}
		if offset > at.offset {
			break
		}
		if !listed {
			// Only a pipeline's replay reads deleted messages, and a repair leaves no gaps for those that it loses.
			if floor, _ := es.engine.FloorOf(at.stream); offset < floor {
				return p, floor, nil
			}
			return p, 0, problem.Damaged.With(
				"offset %d of partition %d was evicted, and no file of %s is listed for it",
				offset, at.stream.Partition, at.folder)
		}
		return place{at.partition, f.Name, f.Number, found.First, found.End.Offset}, 0, nil
	}
	return p, offset, nil
}

// search is that of broker.ManifestSearch.
func (es *entries) search(
	topic uint32, hint uint64, reached func(*engine.TierFile) bool,
) (before, found *engine.TierFile, err error) {
	es.mu.Lock()
	defer es.mu.Unlock()
	if es.closed {
		return nil, nil, errStopping
	}
	if es.log == nil {
		es.log = es.newReader()
	}
	q := broker.ManifestSearch{Manifest: es.engine.Manifest(topic), Log: es.log, Engine: es.engine, Hint: hint}
	if before, found, err = q.First(reached); err != nil {
		return nil, nil, problem.Damaged.With("%v", err)
	}
	return before, found, nil
}

func (es *entries) close() {
	es.mu.Lock()
	defer es.mu.Unlock()
	es.closed = true
	if log, ok := es.log.(interface{ Close() }); ok {
		log.Close()
	}
}
