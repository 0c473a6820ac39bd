package tier

import (
	"errors"
	"slices"

	"ayder/backup/objstore"
	"ayder/engine"
)

// An upload has four steps:
//
//  1. Encode the file in memory.
//  2. Log its entry as pending. From now on its name stands for these offsets, whoever leads.
//  3. Write the file.
//  4. Log the entry as done.
//
// Whoever finds a pending entry, after a failure or in a new term, goes on with step 3.

// upload writes one file if a topic is due.
func (r *runner) upload(t *topic, m *engine.Manifest) error {
	source := r.engine.TopicByID(t.id)
	rule, on := ruleOf(r.engine, source)
	if !on || m.Pending != nil {
		return nil
	}
	m, err := r.logSkips(source, m)
	if err != nil {
		return err
	}
	p := r.plan(r.engine, r.broker, source, rule, t.known().backlog)
	if p.dueIn() == 0 { // by the watcher's last look, which may be older than the last upload
		p.backlog, err = r.measure(t, source, m)
	}
	if err != nil {
		return err
	}
	if left := p.dueIn(); left > 0 {
		r.wakeIn(left)
		return nil
	}
	if err := r.own(); err != nil {
		return err
	}
	if m.Next == 0 && !t.listed { // nothing was ever written there
		t.listed = true
		t.learn(func(f *facts) { f.folder.made = true })
	}
	if m, err = r.uploadNext(t, m, p); err != nil {
		return err
	}
	r.wakeIn(0)
	_, _ = r.measure(t, source, m) // for the status; the next turn reports an error
	return nil
}

// measure keeps what the watcher has found meanwhile. That may have a newer message, and it will not look again.
func (r *runner) measure(t *topic, source *engine.Topic, m *engine.Manifest) (backlog, error) {
	was := t.known().backlog
	b, err := was.measure(r.call, source, m)
	t.learn(func(f *facts) {
		if slices.Equal(f.backlog, was) {
			f.backlog = b
		}
	})
	return b, err
}

// logSkips moves a manifest past the messages that were deleted before their upload, and counts them.
func (r *runner) logSkips(source *engine.Topic, m *engine.Manifest) (*engine.Manifest, error) {
	if newSkips(r.engine, source, m) == 0 {
		return m, nil
	}
	next, skipped, err := skipToFloors(r.call, source, m)
	if err != nil {
		return nil, err
	}
	next.Skipped += skipped
	return r.call.PutManifest(m.Topic, m, next, nil)
}

func (r *runner) uploadNext(t *topic, m *engine.Manifest, p plan) (*engine.Manifest, error) {
	t.learn(func(f *facts) { f.encoding = true })
	file, data, err := r.encodeNext(m, p)
	if file != nil && err == nil {
		m, err = r.change(m, func(next *engine.Manifest) { next.Pending = file })
	}
	t.learn(func(f *facts) {
		f.encoding = false
		if file == nil { // the backlog was out of date
			f.backlog = nil
		}
	})
	if file == nil {
		r.Wake()
	}
	if file == nil || err != nil {
		return m, err
	}
	switch err := r.put(m, file.Name, data, true); {
	case errors.Is(err, objstore.ErrExists): // the next turn looks at what is there
		return m, nil
	case err != nil:
		return m, err
	}
	return r.logUploaded(t, m, *file, file.Bytes, file.Messages)
}

// finishPending completes an upload whose outcome is not known. It does so even if tiering is off, or the topic is
// deleted: only a file with an entry is ever deleted.
func (r *runner) finishPending(t *topic, m *engine.Manifest) error {
	if m.Pending == nil {
		return nil
	}
	if err := r.own(); err != nil {
		return err
	}
	found, err := r.ensureStored(m, m.Pending)
	if err == nil {
		_, err = r.logUploaded(t, m, *m.Pending, found.bytes, found.messages)
	}
	return err
}

// logUploaded turns the pending entry into one of the manifest. The file may have fewer messages than were meant for
// it, if some were deleted before it was written.
func (r *runner) logUploaded(
	t *topic, m *engine.Manifest, file engine.TierFile, bytes, messages uint64,
) (*engine.Manifest, error) {
	next := *m
	next.Skipped += file.Messages - min(messages, file.Messages)
	file.Bytes, file.Messages = bytes, messages
	next.Pending = nil
	next.Next++
	next.Files++
	next.Bytes += bytes
	next.Ends = make([]engine.TierEnd, len(file.Parts))
	for i, part := range file.Parts {
		next.Ends[i] = part.End
	}
	logged, err := r.call.PutManifest(m.Topic, m, &next, &file)
	if err == nil {
		t.learn(func(f *facts) { f.lastUploadMs = r.broker.WallMs() })
	}
	return logged, err
}
