package tier

import (
	"errors"
	"fmt"

	"ayder/backup/objstore"
	"ayder/engine"
	"ayder/internal/permission"
	"ayder/tier/parquetfile"
)

// storeError is a failure of the store, as opposed to one of the log. It is likely to concern all topics.
type storeError struct{ error }

func (e storeError) Unwrap() error { return e.error }

// request counts a request, and explains its error.
func (r *runner) request(verb, path string, err error) error {
	r.stats.requests.Add(1)
	if err != nil {
		return storeError{fmt.Errorf("cannot %s %s: %w", verb, path, permission.Explain(err, r.options.URL))}
	}
	return nil
}

// put writes a file. With once, an error may be objstore.ErrExists, but some stores replace the file instead.
func (r *runner) put(m *engine.Manifest, name string, data []byte, once bool) error {
	path := pathOf(m, name)
	r.stats.workingBytes.Store(2 * int64(len(data))) // a directory takes a copy
	err := r.request("write", path, r.options.Store.Put(r.ctx, path, data, once))
	if err == nil {
		r.stats.uploads.Add(1)
		r.stats.uploadedBytes.Add(uint64(len(data)))
	}
	return err
}

func (r *runner) delete(m *engine.Manifest, name string) error {
	path := pathOf(m, name)
	err := r.request("delete", path, r.options.Store.Delete(r.ctx, path))
	if err == nil {
		r.stats.deleted.Add(1)
	}
	return err
}

// stored is what the store has under a file's name.
type stored struct {
	exists          bool
	sound           bool // it is undamaged, and has every message of its entry that is still needed, and no erased one
	bytes, messages uint64
}

// readFooter reads a whole file, and verifies its checksums.
func (r *runner) readFooter(m *engine.Manifest, name string) (_ *parquetfile.Footer, bytes uint64, _ error) {
	path := pathOf(m, name)
	data, err := r.options.Store.Get(r.ctx, path)
	if err = r.request("read", path, err); err != nil {
		return nil, 0, err
	}
	footer, err := parquetfile.Read(path, data, m.Topic, nil)
	return footer, uint64(len(data)), err
}

// isOpaque reports that a file is there, and that this node can neither judge it nor may replace it.
func isOpaque(err error) bool {
	return errors.Is(err, objstore.ErrArchived) || errors.Is(err, parquetfile.ErrVersion)
}

// inspect asks a file what it holds. Its entry cannot say, because that may have been encoded several times.
func (r *runner) inspect(m *engine.Manifest, f *engine.TierFile) (stored, error) {
	footer, bytes, err := r.readFooter(m, f.Name)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return stored{}, nil
	case isOpaque(err):
		return stored{exists: true, sound: true, bytes: f.Bytes, messages: f.Messages}, nil
	case errors.Is(err, parquetfile.ErrDamaged):
		return stored{exists: true}, nil
	case err != nil:
		return stored{}, err
	}
	found := stored{exists: true, sound: r.holdsNeeded(m, f, footer), bytes: bytes}
	for _, g := range footer.Groups {
		found.messages += g.Next - g.First
		found.sound = found.sound && g.First >= at(m.Erased, int(g.Partition))
	}
	return found, nil
}

func (r *runner) holdsNeeded(m *engine.Manifest, f *engine.TierFile, footer *parquetfile.Footer) bool {
	lacking := make([]uint64, len(f.Parts))
	from := make([]uint64, len(f.Parts))
	for i, p := range f.Parts {
		from[i] = r.firstNeeded(m.Topic, i, p.First, p.End.Offset)
		lacking[i] = messagesIn(r.engine, streamOf(m.Topic, i), from[i], p.End.Offset)
	}
	for _, g := range footer.Groups {
		if i := int(g.Partition); i < len(f.Parts) {
			first, next := max(g.First, from[i]), min(g.Next, f.Parts[i].End.Offset)
			held := messagesIn(r.engine, streamOf(m.Topic, i), first, next)
			lacking[i] -= min(held, lacking[i])
		}
	}
	return !floors(lacking).exceed(nil)
}

// firstNeeded is the first offset in [first, next) of a partition that is still needed, or next.
func (r *runner) firstNeeded(topic uint32, partition int, first, next uint64) uint64 {
	needed, kept := r.engine.NeededFrom(streamOf(topic, partition))
	if !kept {
		return next
	}
	return min(max(first, needed), next)
}
