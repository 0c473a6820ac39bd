package tier

import (
	"fmt"
	"time"

	"ayder/backup/objstore"
	"ayder/engine"
)

// whyExpiring returns "" unless the store says that it will delete a file before retention does.
func (r *runner) whyExpiring(m *engine.Manifest, f *engine.TierFile) (string, error) {
	path := pathOf(m, f.Name)
	expiry, err := r.options.Store.Expiry(r.ctx, path)
	if err = r.request("read", path, err); err != nil || expiry == nil || !r.outlives(m, f, expiry) {
		return "", err
	}
	return fmt.Sprintf("the store's lifecycle rule %q will delete %s on %s, before retention does: remove that rule, "+
		"or have it expire only old versions", expiry.Rule, path, expiry.At.UTC().Format(time.DateOnly)), nil
}

// outlives reports whether some message of a file may be retained when that expires.
func (r *runner) outlives(m *engine.Manifest, f *engine.TierFile, expiry *objstore.Expiry) bool {
	source := r.engine.TopicByID(m.Topic)
	for i, part := range f.Parts {
		if source == nil || firstNeeded(r.engine, m.Topic, i, part.First, part.End.Offset) == part.End.Offset {
			continue
		}
		ttl := milliseconds(r.engine.Retention(source, uint32(i)).TTLMs)
		if ttl == 0 || !time.UnixMilli(int64(f.StoredMs)).Add(ttl).Before(expiry.At) {
			return true
		}
	}
	return false
}

// findExpiry asks about the oldest file that is the only copy. A rule may have come, or retention grown, since its
// eviction.
func (l *listing) findExpiry() error {
	for _, e := range l.expected {
		if _, lost := findFault(l.survey.lost, e.number); !e.onlyCopy || lost {
			continue
		}
		f, err := entries{l.call, l.manifest}.firstIn(e.number, e.number+1)
		if f != nil {
			l.survey.expiring, err = l.whyExpiring(l.manifest, f)
		}
		_, err = problemOf(err) // the scrub or the next listing finds that
		return err
	}
	return nil
}
