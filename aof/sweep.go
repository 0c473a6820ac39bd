package aof

import (
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// Cursor is a stream's place in a Sweep.
type Cursor struct {
	Next, End uint64 // the offsets still to visit. End may be lowered meanwhile, and is never past the durable end
	Visit     func(record.Section)
	Err       error // why the stream could not be read to its end
}

// Sweep is Reader.Read for many streams at once, as background work. It goes through the log in order, so that a
// segment which they share comes from the disk once, and not once for each. Unless it is in a hurry, it pauses as
// Reclaim does. EndReclaim ends it.
func (l *Log) Sweep(cursors map[record.Stream]*Cursor, hurry bool) {
	w := sweep{cursors: cursors, reader: &Reader{log: l, unplanned: !hurry}, job: l.budget.Begin(slow.Compaction)}
	defer w.job.End()
	if hurry {
		w.job.Quota = pacing.AtOnce
	}
	defer w.reader.Close()
	sealed := l.reclaimer.sealedSegments()
	wanted := func(r format.StreamRun) bool { return cursors[r.Stream].wants(r.First, r.Next) }
	var skipped *summary
	for _, s := range sealed {
		if y := s.summary.Load(); y != nil && (y == skipped || !slices.ContainsFunc(y.Runs, wanted)) {
			skipped = y
		} else {
			w.segment(s)
		}
	}
	for stream, c := range cursors {
		w.readUpTo(stream, c.End)
	}
}

type sweep struct {
	cursors map[record.Stream]*Cursor
	reader  *Reader
	job     *pacing.Job
	plain   expandBuffer
	read    int // bytes that the reader has returned since the last pause
}

func (c *Cursor) wants(first, next uint64) bool {
	return c != nil && c.Err == nil && max(first, c.Next) < min(next, c.End)
}

// segment reads the whole file if a good part of it is wanted. Whatever that leaves is found by the index, so only the
// reader has to deal with damage, and with files that are replaced meanwhile.
func (w *sweep) segment(s *segment) {
	var wanted []*format.StreamRun
	bytes := int64(0)
	runs, _ := w.reader.log.table(s)
	for _, run := range runs {
		if w.cursors[run.Stream].wants(run.First, run.Next) {
			w.readUpTo(run.Stream, run.First)
			wanted, bytes = append(wanted, run), bytes+int64(run.Bytes)
		}
	}
	if img := s.acquireImage(); img != nil {
		img.release()
	} else if bytes > s.End/sweepWholeDivisor && s.damage.Load() == nil {
		w.walk(s)
	}
	for _, run := range wanted {
		w.readUpTo(run.Stream, run.Next)
	}
}

// walk visits the frames of a file, as far as they can be read.
func (w *sweep) walk(s *segment) {
	l := w.reader.log
	file, err := l.openFor(w.job, s)
	if err != nil {
		return
	}
	defer file.Close()
	defer disk.DropCache(file)
	pause := l.pauser(w.job)
	walker := s.WalkPaced(file, pause)
	walker.OnRead = func(int) { _ = pause() } // the visit meets its error again
	_, _ = s.Scan(walker, func(f *format.Frame) error {
		l.stats.ColdBytes.Add(uint64(f.Size))
		it := f.Iter()
		for sec, ok := it.Next(); ok; sec, ok = it.Next() {
			c, next := w.cursors[sec.Stream], sec.Base+uint64(sec.Count)
			if sec.Type == record.SectionRecords && c.wants(sec.Base, next) {
				sec, err := w.plain.expand(sec, pause)
				if err != nil {
					return err
				}
				sec.FrameMs, c.Next = f.TimeMs, next
				c.Visit(sec)
			}
		}
		if err := it.Err(); err != nil {
			return err
		}
		return l.reclaimer.stopErr()
	})
}

// readUpTo takes one stream to an offset. It pauses between two reads, when it holds no image.
func (w *sweep) readUpTo(s record.Stream, end uint64) {
	for c, more := w.cursors[s], true; more && c.wants(0, end); {
		bytes := 0
		c.Next, c.Err = w.reader.Read(s, c.Next, min(end, c.End), true, func(sec record.Section) bool {
			c.Visit(withoutRecordsBefore(sec, c.Next))
			bytes += len(sec.Body)
			return bytes < sweepStepBytes && c.wants(0, end)
		})
		more = bytes >= sweepStepBytes
		if c.Err == nil {
			c.Err = w.step(bytes)
		}
	}
}

// withoutRecordsBefore keeps records from being visited twice: a read may stop inside a compressed section, and the
// next may show all of it. A malformed section is left for the visitor to report.
func withoutRecordsBefore(sec record.Section, offset uint64) record.Section {
	skipped := offset - min(offset, sec.Base)
	if size, ok := record.SkipRecords(sec.Body, skipped); ok {
		sec.Base, sec.Count = sec.Base+skipped, sec.Count-uint32(skipped)
		sec.Body = sec.Body[size:]
	}
	return sec
}

// step counts bytes that were read, and pauses if they are enough. It returns an error if the log has stopped.
func (w *sweep) step(bytes int) error {
	w.read += bytes
	if w.read >= sweepStepBytes {
		w.job.Pause(int64(w.read))
		w.read = 0
	}
	return w.reader.log.reclaimer.stopErr()
}
