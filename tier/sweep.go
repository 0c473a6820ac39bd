package tier

import (
	"slices"

	"ayder/engine"
)

// A file is dead once all its messages are deleted, and is kept for Options.KeepDeleted after that, because a backup
// may bring them back. The log does not say when a floor has moved. So the runner notes the floors now and then, and
// when a note is old enough, removes the files below it.

const (
	notesPerKeep   = 10 // so a file stays up to a tenth longer than it must
	deletesPerTurn = 32
)

// removal is a pass over a manifest's entries, which may take many turns. It is logged when it is complete, and a new
// leader begins it again.
type removal struct {
	floors  floors
	erasure *erasure // nil for a note

	next, end    uint64 // the entries that are left to look at
	first        uint64 // the entries before this one are no longer needed
	files, bytes uint64 // that it has deleted
}

// sweep notes the floors, and deletes some files that have been dead for long enough.
func (r *runner) sweep(t *topic, m *engine.Manifest) (err error) {
	if t.removal == nil {
		if m, err = r.noteFloors(m); err != nil {
			return err
		}
		if below, due := r.dueNote(m); due {
			t.removal, err = r.newRemoval(m, below)
		}
	}
	if t.removal == nil {
		return err
	}
	before := *t.removal
	err = r.removeSome(t, m)
	if doubt := r.stillOwn(); doubt != nil { // what was deleted may have been in another store
		*t.removal = before
		return doubt
	} else if err != nil {
		return err
	}
	r.wakeIn(0)
	if t.removal.next < t.removal.end {
		return nil
	}
	return r.logRemoval(t, m)
}

func (r *runner) noteFloors(m *engine.Manifest) (*engine.Manifest, error) {
	if m.First == m.Next {
		return m, nil
	}
	last := engine.TierNote{Floors: m.Gone}
	if len(m.Notes) > 0 {
		last = m.Notes[len(m.Notes)-1]
	}
	now := neededFloors(r.engine, m).uploaded(m)
	if !now.exceed(last.Floors) {
		return m, nil
	}
	left := r.options.KeepDeleted/notesPerKeep - milliseconds(r.broker.AgeMs(last.AtMs))
	if len(m.Notes) > 0 && left > 0 {
		r.wakeIn(left)
		return m, nil
	}
	return r.change(m, func(next *engine.Manifest) {
		notes := slices.Clone(m.Notes)
		if len(notes) > notesPerKeep { // deletions are failing, and the second note covers the first
			notes = notes[1:]
		}
		next.Notes = append(notes, engine.TierNote{AtMs: r.broker.StampMs(), Floors: now})
	})
}

// dueNote returns the floors of the newest note that is old enough.
func (r *runner) dueNote(m *engine.Manifest) (below floors, due bool) {
	for _, note := range m.Notes {
		if left := r.options.KeepDeleted - milliseconds(r.broker.AgeMs(note.AtMs)); left > 0 {
			r.wakeIn(left)
			break
		}
		below, due = note.Floors, true
	}
	return below, due
}

func (r *runner) newRemoval(m *engine.Manifest, below floors) (*removal, error) {
	// Gone is above what is needed if a repair has lost a floor.
	below = below.raisedTo(m.Gone).loweredTo(neededFloors(r.engine, m).uploaded(m))
	rm := &removal{floors: below, next: m.First, end: m.Next, first: m.First}
	untouched, err := entries{r.call, m}.search(rm.floors.precede)
	if err != nil {
		return nil, err
	}
	if untouched != nil {
		rm.end = untouched.Number
	}
	return rm, nil
}

func (r *runner) removeSome(t *topic, m *engine.Manifest) (err error) {
	rm, left := t.removal, deletesPerTurn
	rm.next, err = entries{r.call, m}.each(rm.next, rm.end, func(f *engine.TierFile) (bool, error) {
		if left == 0 {
			return false, nil
		}
		if !rm.floors.cover(f) {
			if rm.erasure != nil && rm.floors.cut(f, m.Erased) {
				left = 0
				return true, r.rewrite(t, m, f, rm.erasure)
			}
			return true, nil
		}
		if !floors(m.Gone).cover(f) {
			if err := r.delete(pathOf(m, f.Name)); err != nil {
				return false, err
			}
			left--
			rm.files++
			rm.bytes += f.Bytes
			delete(t.verified, f.Number)
		}
		if f.Number == rm.first || !endsOf(f).exceed(rm.floors) { // or an earlier file stays, perhaps without an entry
			rm.first = f.Number + 1
		}
		return true, nil
	})
	if rm.erasure != nil && err == nil {
		r.stats.erasing.Add(1)
	}
	return err
}

func (r *runner) logRemoval(t *topic, m *engine.Manifest) error {
	rm := t.removal
	t.removal = nil // if the command's outcome is unknown, its files must not be counted twice
	_, err := r.change(m, func(next *engine.Manifest) {
		next.Gone, next.First = rm.floors.raisedTo(m.Gone), rm.first
		next.Deleting = false
		next.Files -= min(rm.files, m.Files)
		next.Bytes -= min(rm.bytes, m.Bytes)
		next.Notes = slices.DeleteFunc(slices.Clone(m.Notes), func(note engine.TierNote) bool {
			return !floors(note.Floors).exceed(next.Gone)
		})
		if !endFloors(m).exceed(rm.floors) { // this also covers the entries that a repair has lost
			next.First = m.Next
			next.Files, next.Bytes = 0, 0
		}
		if rm.erasure != nil && rm.erasure.left == "" && t.known().folder.holdsOnlyKnown() {
			next.Erased = rm.erasure.floors.raisedTo(m.Erased)
		}
	})
	if err != nil {
		return err
	}
	if r.engine.TopicByID(t.id) == nil {
		t.listed = false // the folder is about to be forgotten
	}
	if rm.erasure != nil {
		rm.erasure.end(t)
	}
	return nil
}

// dropIfEmpty forgets a deleted topic once its folder is empty. Unknown files keep it listed until they are pruned.
func (r *runner) dropIfEmpty(t *topic, m *engine.Manifest) error {
	if r.engine.TopicByID(t.id) != nil || hasFiles(m) {
		return nil
	}
	if err := r.own(); err != nil {
		return err
	}
	if err := r.listOnce(t, m); err != nil || !t.known().folder.holdsOnlyKnown() {
		return err
	}
	_, err := r.call.PutManifest(m.Topic, m, nil, nil)
	return err
}
