package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/tier/parquetfile"
)

// fileSource reads whole files, of which it holds about windowBytes at a time: a larger machine may have written them.
// It asks for a file's tail and then for inner ranges, as readers do, so a store that fails them fails here first.
type fileSource struct {
	ctx         context.Context
	store       objstore.Store
	windowBytes int64
	done        func(verb, path string, err error) error // is told of each request, and explains its error
}

// storedFile is one pass over a file.
type storedFile struct {
	*parquetfile.Footer
	source fileSource
	size   int64
	window []byte
	at     int64 // where the window begins
}

func (s fileSource) open(path string) (*storedFile, error) {
	for n := int64(parquetfile.TailBytes); ; {
		tail, size, err := objstore.GetTail(s.ctx, s.store, path, n)
		if err = s.done("read", path, err); err != nil {
			return nil, err
		}
		footer, err := parquetfile.ReadFooter(path, tail, size)
		if short, is := errors.AsType[*parquetfile.ShortTailError](err); is && short.Need > n {
			n = short.Need
			continue
		} else if err != nil {
			return nil, err
		}
		return &storedFile{Footer: footer, source: s, size: size, window: tail, at: size - int64(len(tail))}, nil
	}
}

// bytesAt returns bytes that are valid until the next call. If it must fetch them, it goes on up to ahead.
func (f *storedFile) bytesAt(start, n, ahead int64) ([]byte, error) {
	s := f.source
	if start < f.at || start+n > f.at+int64(len(f.window)) {
		f.window, f.at = nil, start
		window, size, err := s.store.GetRange(s.ctx, f.Name, start, max(n, min(s.windowBytes, ahead-start)))
		if err == nil && size != f.size && f.size > 0 {
			err = fmt.Errorf("its size was %d and then %d: it was replaced, or the store gets ranges wrong",
				f.size, size)
		}
		if err = s.done("read", f.Name, err); err != nil {
			return nil, err
		}
		f.window = window
	}
	rest := f.window[start-f.at:]
	return rest[:min(n, int64(len(rest)))], nil // too few fail their checksum
}

// group is bytesAt for a row group, and fetches the following ones too.
func (f *storedFile) group(i int) ([]byte, error) {
	last := f.Groups[len(f.Groups)-1]
	return f.bytesAt(f.Groups[i].Start, f.Groups[i].Size, last.Start+last.Size)
}

// rowVisitor is given a record that is valid during the call.
type rowVisitor func(partition uint32, offset, frameMs uint64, m *record.Record) error

// read verifies every byte, and visits the messages. With a nil visit it decodes nothing.
func (f *storedFile) read(visit rowVisitor) error {
	if magic, err := f.bytesAt(0, 4, 0); err != nil {
		return err
	} else if !bytes.Equal(magic, []byte("PAR1")) {
		return fmt.Errorf("%s: %w: it does not begin like a Parquet file", f.Name, parquetfile.ErrDamaged)
	}
	var pace broker.Pacer
	for i := range f.Groups {
		data, err := f.group(i)
		var sections []record.Section
		switch {
		case err != nil:
		case visit == nil:
			err = f.Verify(i, data)
		default:
			sections, err = f.Decode(i, data, 0, parquetfile.Decoding{SectionBytes: chunkBytes, Step: pace.Step})
		}
		for i := 0; i < len(sections) && err == nil; i++ {
			err = visit.section(sections[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (visit rowVisitor) section(sec record.Section) error {
	var m record.Record
	for records, offset := sec.Records(), sec.Base; records.Read(&m); offset++ {
		if err := visit(sec.Stream.Partition, offset, sec.FrameMs, &m); err != nil {
			return err
		}
	}
	return nil
}

// matches reports whether a file has no offset outside its entry, none twice, and all that are still needed.
func (f *storedFile) matches(e *engine.Engine, topic uint32, entry *engine.TierFile) bool {
	reached := make([]uint64, len(entry.Parts))
	for i, p := range entry.Parts {
		reached[i] = p.First
	}
	skipsNeeded := func(i int, next uint64) bool {
		return messagesIn(e, streamOf(topic, i), firstNeeded(e, topic, i, reached[i], next), next) > 0
	}
	for _, g := range f.Groups {
		i := int(g.Partition)
		if i >= len(reached) || g.First < reached[i] || g.Next > entry.Parts[i].End.Offset || skipsNeeded(i, g.First) {
			return false
		}
		reached[i] = g.Next
	}
	for i, p := range entry.Parts {
		if skipsNeeded(i, p.End.Offset) {
			return false
		}
	}
	return true
}

// hasBelow reports whether a file has messages below some floors.
func (f *storedFile) hasBelow(fl floors) bool {
	for _, g := range f.Groups {
		if g.First < at(fl, int(g.Partition)) {
			return true
		}
	}
	return false
}

// What may be wrong with a file.
const (
	FileMissing  = "missing"
	FileDamaged  = "damaged"
	FileArchived = "archived" // in a storage class that cannot be read
)

// problemOf says what the error of a read tells about the file. If it tells nothing, it is returned.
func problemOf(err error) (problem string, _ error) {
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return FileMissing, nil
	case errors.Is(err, objstore.ErrArchived):
		return FileArchived, nil
	case errors.Is(err, parquetfile.ErrDamaged):
		return FileDamaged, nil
	}
	return "", err
}

// verify reads a file, and compares it with its entry. It returns the file unless there is a problem or an error.
func (s fileSource) verify(
	e *engine.Engine, m *engine.Manifest, f *engine.TierFile, visit rowVisitor,
) (_ *storedFile, problem string, _ error) {
	file, err := s.open(pathOf(m, f.Name))
	if err == nil {
		err = file.read(visit)
	}
	if err != nil {
		problem, err = problemOf(err)
		return nil, problem, err
	}
	file.window = nil
	if !file.matches(e, m.Topic, f) {
		return nil, FileDamaged, nil
	}
	return file, "", nil
}
