package broker

import (
	"sort"

	"ayder/engine"
	"ayder/internal/record"
)

// coverEvicted tallies messages that are only in the tier store without reading them, because every scrape asks. The
// oldest is taken to be as old as the newest of its file, so its age is a lower bound. It reports false if there are
// delayed messages among them, whose times only the store knows.
func (w *tallier) coverEvicted(at, end uint64) (whole bool) {
	for at < end && w.passed(at, at+1) > 0 {
		at++
	}
	for _, delayed := range w.delays {
		if max(delayed.First, at) < min(delayed.Next, end) {
			return false
		}
	}
	if at == end {
		return true
	}
	newestMs, found := w.newestInFile(at)
	if found {
		t := newTally(at)
		t.add(&record.Record{}, min(newestMs+w.leadMs, w.nowMs), w.nowMs)
		t.Next = end
		w.tallies = append(w.tallies, t)
	}
	return found
}

// newestInFile returns the partition's highest timestamp in the file that has an offset. The manifest is in the log.
func (w *tallier) newestInFile(offset uint64) (ms uint64, found bool) {
	m, n := w.engine.Manifest(w.stream.Topic), int(w.stream.Partition)
	if m == nil {
		return 0, false
	}
	sort.Search(int(m.Next-m.First), func(i int) (reaches bool) {
		entry := engine.QueueRef{Stream: engine.ManifestStream(m.Topic), Offset: m.First + uint64(i)}
		// An entry that cannot be read leaves the age unknown.
		_ = readEach(w.reader, []engine.QueueRef{entry}, true, func(_ engine.QueueRef, row copiedRow) bool {
			stored := new(queueMessages).decode(row)
			if stored == nil {
				return false
			}
			file, err := engine.ReadTierFile(stored)
			reaches = err == nil && n < len(file.Parts) && offset < file.Parts[n].End.Offset
			if reaches && file.Parts[n].First <= offset {
				ms, found = file.Parts[n].NewestMs, true
			}
			return false
		})
		return reaches
	})
	return ms, found
}
