package broker

import "ayder/internal/record"

// coverEvicted tallies messages that are only in the tier store without reading them, because every scrape asks. The
// oldest is taken to be as old as the newest of its file, so its age is a lower bound. It reports false if there are
// delayed messages among them, whose times only the store knows.
func (w *tallier) coverEvicted(at, end uint64) (whole bool) {
	for _, delayed := range w.delays {
		if max(delayed.First, at) < min(delayed.Next, end) {
			return false
		}
	}
	file, _ := findEvicted(w.engine, w.reader, w.stream, at)
	if file != nil {
		t := newTally(at)
		t.add(&record.Record{}, min(file.Parts[w.stream.Partition].NewestMs+w.leadMs, w.nowMs), w.nowMs)
		t.Next = end
		w.tallies = append(w.tallies, t)
	}
	return file != nil
}
