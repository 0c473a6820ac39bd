package tier

import (
	"bytes"
	"errors"
	"fmt"

	"ayder/backup/objstore"
	"ayder/engine"
	"ayder/internal/permission"
	"ayder/internal/record"
	"ayder/tier/parquetfile"
)

// replaceTries is how often a file is written before the runner gives up on reading it back.
const replaceTries = 3

// storeError is a failure of the store, as opposed to one of the log. It is likely to concern all topics.
type storeError struct{ error }

func (e storeError) Unwrap() error { return e.error }

// request counts a request, and explains its error.
func (s *Service) request(verb, path string, err error) error {
	s.stats.requests.Add(1)
	if err != nil {
		return storeError{fmt.Errorf("cannot %s %s: %w", verb, path, permission.Explain(err, s.options.URL))}
	}
	return nil
}

func (r *runner) request(verb, path string, err error) error {
	r.requested = true
	return r.Service.request(verb, path, err)
}

// put writes a file. With once, an error may be objstore.ErrExists, but some stores replace the file instead.
func (r *runner) put(m *engine.Manifest, name string, data []byte, once bool) error {
	if !once || !r.owned {
		if err := r.stillOwn(); err != nil {
			return err
		}
	}
	path := pathOf(m, name)
	r.hold(2 * int64(len(data))) // a directory takes a copy
	err := r.request("write", path, r.options.Store.Put(r.ctx, path, data, once))
	if err == nil {
		r.stats.uploads.Add(1)
		r.stats.uploadedBytes.Add(uint64(len(data)))
	}
	return err
}

func (r *runner) delete(path string) error {
	if err := r.stillOwn(); err != nil {
		return err
	}
	err := r.request("delete", path, r.options.Store.Delete(r.ctx, path))
	if err == nil {
		r.stats.deleted.Add(1)
	}
	return err
}

// files reads the rows of one of this node's own files with one request, although the last message may have made
// it too large.
func (r *runner) files() fileSource {
	window := int64(r.options.FileBytes + max(r.options.FileBytes/4, parquetfile.TailBytes))
	r.hold(window + int64(groupCopies*r.groupBytes))
	return fileSource{r.ctx, r.options.Store, window, r.request}
}

// footers is for files of which no row group is read.
func (r *runner) footers() fileSource {
	return fileSource{r.ctx, r.options.Store, parquetfile.TailBytes, r.request}
}

// stored is what the store has under a file's name.
type stored struct {
	problem         string // none if it is undamaged, and has every message of its entry that is still needed
	unerased        bool   // it has erased messages, which a late request has brought back
	bytes, messages uint64
}

// isOpaque reports that a file is there, and that this node can neither judge it nor may replace it.
func isOpaque(err error) bool {
	return errors.Is(err, objstore.ErrArchived) || errors.Is(err, parquetfile.ErrVersion)
}

// inspect asks a file what it holds. Its entry cannot say, because that may have been encoded several times.
func (r *runner) inspect(m *engine.Manifest, f *engine.TierFile) (stored, error) {
	file, problem, err := r.files().verify(r.engine, m, f, nil)
	switch {
	case isOpaque(err) || (problem == FileArchived && !r.isOnlyCopy(m, f)):
		return stored{bytes: f.Bytes, messages: f.Messages}, nil
	case file == nil:
		return stored{problem: problem}, err
	}
	found := stored{unerased: file.hasBelow(m.Erased), bytes: uint64(file.size)}
	for _, g := range file.Groups {
		found.messages += g.Next - g.First
	}
	return found, nil
}

func (r *runner) isOnlyCopy(m *engine.Manifest, f *engine.TierFile) bool {
	return isOnlyCopy(m, neededFloors(r.engine, m), f)
}

// ensureStored writes a file again unless a sound one is there. A problem remains if the log cannot replace it.
func (r *runner) ensureStored(m *engine.Manifest, f *engine.TierFile) (stored, error) {
	found, err := r.inspect(m, f)
	switch {
	case err != nil:
		return found, err
	case found.unerased:
		return r.dropDeleted(m, f)
	case found.problem == "" || r.isOnlyCopy(m, f):
		return found, nil
	}
	return r.uploadAgain(m, f, found.problem == FileMissing)
}

// uploadAgain writes a file from the log. It writes even one without messages, which keeps out an earlier request that
// is still on its way.
func (r *runner) uploadAgain(m *engine.Manifest, f *engine.TierFile, once bool) (stored, error) {
	data, messages, err := r.encodeAgain(m, f)
	if err == nil {
		err = r.put(m, f.Name, data, once)
	}
	return stored{bytes: uint64(len(data)), messages: messages}, err
}

// dropDeleted replaces a file by one without the messages that are no longer needed. It copies all the others from the
// file itself, because the log may lack them. It changes nothing if it finds a problem.
func (r *runner) dropDeleted(m *engine.Manifest, f *engine.TierFile) (_ stored, err error) {
	var kept, copied digest
	needed, path := neededFloors(r.engine, m), pathOf(m, f.Name)
	e := r.newEncoder(m, f.Name, f.Bytes)
	file, err := r.files().open(path)
	if err == nil {
		err = file.read(func(i uint32, offset, frameMs uint64, rec *record.Record) error {
			if offset < at(needed, int(i)) {
				return nil
			}
			e.messages++
			return errors.Join(kept.add(i, offset, frameMs, rec), e.writer.Add(i, offset, frameMs, rec))
		})
	}
	if err != nil {
		problem, err := problemOf(err)
		return stored{problem: problem}, err
	}
	file.window = nil
	if !file.hasBelow(needed) {
		return stored{bytes: uint64(file.size), messages: e.messages}, nil
	}
	data, err := e.writer.Close()
	if err == nil {
		_, err = parquetfile.Read(path, data, m.Topic, rowVisitor(copied.add).section)
	}
	if err != nil || copied.sum != kept.sum {
		return stored{}, errors.Join(fmt.Errorf("%s is left as it is, because its copy differs", path), err)
	}
	return stored{bytes: uint64(len(data)), messages: e.messages}, r.replace(m, f.Name, data)
}

// replace writes over a file that may be the only copy, and holds on to the data until it has read them back.
func (r *runner) replace(m *engine.Manifest, name string, data []byte) (err error) {
	for range replaceTries {
		if err := r.put(m, name, data, false); err != nil {
			return err
		}
		back := storedFile{Footer: &parquetfile.Footer{Name: pathOf(m, name)}, source: r.files()}
		if err = back.mustBe(data); err == nil {
			break
		}
	}
	return err
}

func (f *storedFile) mustBe(data []byte) error {
	for start := int64(0); start < int64(len(data)); start += f.source.windowBytes {
		want := data[start:min(start+f.source.windowBytes, int64(len(data)))]
		if got, err := f.bytesAt(start, int64(len(want)), 0); err != nil {
			return err
		} else if !bytes.Equal(got, want) {
			return storeError{fmt.Errorf("%s differs from what was written", f.Name)}
		}
	}
	return nil
}

// firstNeeded is the first offset in [first, next) of a partition that is still needed, or next.
func firstNeeded(e *engine.Engine, topic uint32, partition int, first, next uint64) uint64 {
	needed, kept := e.NeededFrom(streamOf(topic, partition))
	if !kept {
		return next
	}
	return min(max(first, needed), next)
}

// isNeeded is true below the floor too, while a pipeline holds the message.
func isNeeded(e *engine.Engine, topic uint32, partition int, offset uint64) bool {
	return firstNeeded(e, topic, partition, offset, offset+1) == offset
}
