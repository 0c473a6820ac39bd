package tier

import (
	"fmt"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/tier/parquetfile"
)

const (
	// groupCopies is about how many times an open row group is in memory: as columns, as pages, and compressed.
	groupCopies = 3

	// stepBytes of a large message count as a step of the pacer.
	stepBytes = 1 << 10
)

// encoder makes one file from the log.
type encoder struct {
	*runner
	topic  uint32
	writer *parquetfile.Writer
	chunk  chunk
	pace   broker.Pacer

	takes func(frameMs uint64) bool // whether one more message belongs into the file; nil: all do

	messages, plainBytes uint64
	storedMs             uint64 // the latest time of a frame
	oldestMs             uint64 // the lowest timestamp
}

// newEncoder is for a file of at most about so many bytes.
func (r *runner) newEncoder(m *engine.Manifest, name string, bytes uint64) *encoder {
	limits := parquetfile.Limits{GroupBytes: r.groupBytes, FileBytes: int(min(bytes, uint64(r.options.FileBytes)))}
	return &encoder{runner: r, topic: m.Topic, writer: parquetfile.NewWriter(pathOf(m, name), limits)}
}

// add copies a partition's messages from offset up to end, and returns where it has stopped, and their highest
// timestamp. It stops early if the file takes no more, or if the messages are no longer needed.
func (e *encoder) add(partition int, offset, end uint64) (next, newestMs uint64, err error) {
	s := streamOf(e.topic, partition)
	var writeErr error
	next, err = e.chunk.scan(e.call, s, offset, end, func(offset, frameMs uint64, m *record.Record) (bool, error) {
		if e.takes != nil && !e.takes(frameMs) {
			return false, nil
		}
		for range 1 + m.Size()/stepBytes {
			e.pace.Step()
		}
		if e.messages == 0 || m.TimeMs < e.oldestMs {
			e.oldestMs = m.TimeMs
		}
		e.messages++
		e.plainBytes += uint64(m.Size())
		e.storedMs, newestMs = max(e.storedMs, frameMs), max(newestMs, m.TimeMs)
		writeErr = e.writer.Add(s.Partition, offset, frameMs, m)
		e.hold(int64(e.writer.Size() + groupCopies*e.groupBytes + cap(e.chunk.bodies)))
		return true, writeErr
	})
	if err != nil && (writeErr != nil || isNeeded(e.engine, e.topic, partition, next)) {
		return next, newestMs, fmt.Errorf("partition %d: %w", partition, err)
	}
	return next, newestMs, nil
}

// encodeNext makes the next file of a manifest, and its entry. It returns nil if no message is left for it.
func (r *runner) encodeNext(m *engine.Manifest, p plan) (*engine.TierFile, []byte, error) {
	oldestMs := p.backlog.oldestMs()
	f := &engine.TierFile{Number: m.Next, Name: newFileName(m.Next, oldestMs, ownerOf(r.broker).Fork)}
	f.Parts = make([]engine.TierPart, max(len(p.backlog), len(m.Ends)))
	for i := range f.Parts {
		end := uploadedEnd(m, i)
		f.Parts[i] = engine.TierPart{First: end.Offset, End: end}
	}
	e := r.newEncoder(m, f.Name, p.backlog.bytes())
	hasRoom := func() bool {
		return e.messages == 0 || (uint64(e.writer.Size()) < p.fileBytes && e.plainBytes < plainFiles*p.fileBytes)
	}
	e.takes = func(frameMs uint64) bool { return frameMs/dayMs <= oldestMs/dayMs && hasRoom() }
	for _, i := range p.order() {
		w, part := p.backlog[i], &f.Parts[i]
		// Messages that were deleted since the manifest was changed must first be counted as skipped.
		if !e.takes(w.storedMs) || messagesIn(r.engine, streamOf(m.Topic, i), part.First, w.from.Offset) > 0 {
			continue
		}
		// An entry must not span a gap. A later repair may have lost the gap, and would take its offsets to be filed.
		before, upTo := e.plainBytes, w.end.Offset
		if gaps := r.engine.Gaps(streamOf(m.Topic, i), w.from.Offset); len(gaps) > 0 {
			upTo = min(upTo, gaps[0].First)
		}
		next, newestMs, err := e.add(i, w.from.Offset, upTo)
		if err != nil {
			return nil, nil, err
		}
		if e.plainBytes == before {
			continue
		}
		end := w.end
		if next < end.Offset {
			end = engine.Mark{Offset: next, Bytes: min(w.from.Bytes+e.plainBytes-before, end.Bytes)}
		}
		*part = engine.TierPart{
			First: w.from.Offset, NewestMs: newestMs,
			End: engine.TierEnd{Mark: end, NewestMs: max(part.End.NewestMs, newestMs)},
		}
	}
	if e.messages == 0 {
		return nil, nil, nil
	}
	data, err := e.writer.Close()
	f.Bytes, f.Messages = uint64(len(data)), e.messages
	f.StoredMs, f.OldestMs = e.storedMs, e.oldestMs
	return f, data, err
}

// encodeAgain makes a file from those messages of an entry that are still needed, which may be none.
func (r *runner) encodeAgain(m *engine.Manifest, f *engine.TierFile) (data []byte, messages uint64, err error) {
	e := r.newEncoder(m, f.Name, f.Bytes)
	for i, part := range f.Parts {
		for offset, end := part.First, part.End.Offset; offset < end; {
			if offset, _, err = e.add(i, firstNeeded(r.engine, m.Topic, i, offset, end), end); err != nil {
				return nil, 0, err
			}
		}
	}
	data, err = e.writer.Close()
	return data, e.messages, err
}
