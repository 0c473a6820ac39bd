package tier

import (
	"fmt"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// entries reads the entries that a manifest keeps, on any node. An entry's offset in the manifest's stream is the
// number of its file. A repair may have taken any of them out.
type entries struct {
	call     *broker.Call
	manifest *engine.Manifest
}

// each visits the entries from number first up to next in order, until visit returns false. It returns the number of
// the entry for which it did, or next.
func (es entries) each(first, next uint64, visit func(*engine.TierFile) (bool, error)) (uint64, error) {
	var visitErr error
	s := engine.ManifestStream(es.manifest.Topic)
	stop, err := new(chunk).scan(es.call, s, first, next, func(_, _ uint64, m *record.Record) (more bool, _ error) {
		f, err := engine.ReadTierFile(m)
		if err != nil {
			return false, err
		}
		more, visitErr = visit(f)
		return more && visitErr == nil, nil
	})
	if err != nil {
		return stop, fmt.Errorf("the list of files: %w", err)
	}
	return stop, visitErr
}

// firstIn returns the first entry from number first up to next, or nil.
func (es entries) firstIn(first, next uint64) (found *engine.TierFile, err error) {
	stream := engine.ManifestStream(es.manifest.Topic)
	if first = es.call.Engine.SkipGaps(stream, first); first >= next {
		return nil, nil
	}
	_, err = es.each(first, first+1, func(f *engine.TierFile) (bool, error) {
		found = f
		return false, nil
	})
	return found, err
}

// search returns the first entry that is reached, or nil. See broker.ManifestSearch.
func (es entries) search(reached func(*engine.TierFile) bool) (found *engine.TierFile, _ error) {
	err := es.call.Offload(func(r broker.Reader) (err error) {
		_, found, err = es.searchWith(r).First(reached)
		return err
	})
	return found, err
}

// find returns the entry of the file that an offset of a partition was put into, or nil.
func (es entries) find(partition int, offset uint64) (in *engine.TierFile, _ error) {
	err := es.call.Offload(func(r broker.Reader) (err error) {
		_, in, err = es.searchWith(r).Holding(partition, offset)
		return err
	})
	return in, err
}

func (es entries) searchWith(r broker.Reader) broker.ManifestSearch {
	return broker.ManifestSearch{Manifest: es.manifest, Log: r, Engine: es.call.Engine}
}
