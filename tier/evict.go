package tier

import (
	"errors"
	"fmt"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// Evicting a file raises the local floors to its ends, after which the log lets go of its messages. Files go in order.
// Before that, the leader reads the file back and compares it with the log, and a majority of the members reads it too.

const (
	// A turn evicts up to so many files, or files' worth of bytes, with one command. It uploads only one, so eviction
	// catches up.
	evictionsPerTurn = 32
	evictionFiles    = 2

	// diskCheckEvery is how soon a full disk is noticed while nothing is written, as when it refuses all producers.
	diskCheckEvery = 10 * time.Second
)

const reasonAllLost = "none of the files that hold its evicted messages is in the store, so this may be another " +
	"one: put them back, correct --tier-to, or if they are gone for good, give them up"

// hold is why a file that is due cannot be evicted. It is no failure: the topic's other work goes on at full speed.
type hold struct{ error }

func hasLocalLimit(rule engine.TierRule) bool { return rule.LocalMs > 0 || rule.LocalBytes > 0 }

func localFloors(m *engine.Manifest) floors {
	all := make(floors, len(m.Local))
	for i, mark := range m.Local {
		all[i] = mark.Offset
	}
	return all
}

// isOnlyCopy reports whether a file has needed messages that the log has let go of.
func isOnlyCopy(m *engine.Manifest, needed floors, f *engine.TierFile) bool {
	return localFloors(m).cut(f, needed)
}

// evict evicts the next few files that are due.
func (r *runner) evict(t *topic, m *engine.Manifest) error {
	source := r.engine.TopicByID(t.id)
	rule, on := ruleOf(r.engine, source)
	if !on || !hasLocalLimit(rule) {
		t.evictionGoesOn()
		return nil
	}
	p := r.plan(r.engine, r.broker, source, rule, t.known().backlog)
	if p.backlog.localBytes(m) > 0 {
		p.diskLow = r.diskIsLow()
		r.wakeIn(diskCheckEvery)
	}
	if left := t.evictAt - r.steady(); left > 0 {
		r.wakeIn(left)
		return nil
	}
	next, files, err := r.verifyDue(t, m, p)
	if now, on := ruleOf(r.engine, source); files > 0 && on && now == rule { // which may have changed meanwhile
		if m.First >= m.Evicted { // all that is evicted has just been read
			next.Scrubbed = r.period(scrubStep)
		}
		if err := r.stillOwn(); err != nil {
			return err
		}
		if _, err := r.call.PutManifest(m.Topic, m, next, nil); err != nil {
			return err
		}
		r.stats.evictions.Add(files)
	}
	if files > 0 {
		r.wakeIn(0)
	}
	if err == nil || err == errPaused || errors.Is(err, broker.ErrManifestChanged) || r.ctx.Err() != nil {
		t.evictionGoesOn()
		return err
	}
	if t.known().held == "" {
		r.options.Logger.Warn("eviction is held up", "topic", m.Name, "reason", err)
	}
	t.learn(func(f *facts) { f.held = err.Error() })
	if _, held := errors.AsType[hold](err); !held {
		return err
	}
	pause := t.evictPauses.Next()
	t.evictAt = r.steady() + pause
	r.wakeIn(pause)
	return nil
}

// diskIsLow asks the disk about once in a round.
func (r *runner) diskIsLow() bool {
	low := r.term.diskLow.Load()
	if low == nil {
		low = new(r.options.DiskLow())
		r.term.diskLow.Store(low)
	}
	return *low
}

func (t *topic) evictionGoesOn() {
	t.evictAt = 0
	t.evictPauses.Reset()
	t.learn(func(f *facts) { f.held = "" })
}

// verifyDue returns a head in which some files are evicted, also with an error about the one after them.
func (r *runner) verifyDue(t *topic, m *engine.Manifest, p plan) (_ *engine.Manifest, files uint64, _ error) {
	next, known := *m, t.evictable
	for bytes := uint64(0); files < evictionsPerTurn && bytes < evictionFiles*p.fileBytes; files++ {
		f, err := r.nextDue(&known, &next, p)
		if files == 0 { // what follows holds only if the new head is logged
			t.evictable = known
		}
		if f != nil {
			err = r.verifyEviction(t, m, &next, f)
		}
		if f == nil || err != nil {
			return &next, files, err
		}
		local := make([]engine.Mark, max(len(f.Parts), len(next.Local)))
		copy(local, next.Local)
		for i, part := range f.Parts {
			if part.End.Offset <= max(part.First, local[i].Offset) {
				continue
			}
			local[i].Offset = part.End.Offset
			if part.End.Bytes <= uploadedEnd(m, i).Bytes { // or a repair has counted anew, and nothing would seem local
				local[i].Bytes = part.End.Bytes
			}
		}
		next.Evicted, next.Local = f.Number+1, local
		bytes += f.Bytes
	}
	return &next, files, nil
}

// evictable is the first file of which the log holds a needed message, as far as is known.
type evictable struct {
	number   uint64 // at least
	storedMs uint64 // at least
}

// nextDue returns that file's entry if it is due. It reads no entry twice while it is not.
func (r *runner) nextDue(known *evictable, m *engine.Manifest, p plan) (found *engine.TierFile, err error) {
	isDue := func() bool {
		left := p.evictionDueIn(m, known.storedMs)
		if left > 0 {
			r.wakeIn(left)
		}
		return left == 0
	}
	first := max(m.First, m.Evicted, known.number)
	if first >= m.Next || !isDue() {
		return nil, nil
	}
	inLog := neededFloors(r.engine, m).raisedTo(localFloors(m))
	known.number, err = entries{r.call, m}.each(first, m.Next, func(f *engine.TierFile) (bool, error) {
		if !inLog.cover(f) {
			found, known.storedMs = f, f.StoredMs
		}
		return found == nil, nil
	})
	if found == nil || !isDue() {
		return nil, err
	}
	return found, nil
}

// verifyEviction returns nil if the log may let go of a file's messages. next has the files before it evicted.
func (r *runner) verifyEviction(t *topic, m, next *engine.Manifest, f *engine.TierFile) error {
	if err := r.own(); err != nil {
		return err
	}
	if err := r.listOnce(t, m); err != nil {
		return err
	}
	if t.known().folder.otherStore {
		return hold{errors.New(reasonAllLost)}
	}
	from := neededFloors(r.engine, m).raisedTo(localFloors(next))
	for i, part := range f.Parts {
		if part.First < part.End.Offset && messagesIn(r.engine, streamOf(m.Topic, i), at(from, i), part.First) > 0 {
			return hold{fmt.Errorf("%v are in no file, because they were skipped and a pipeline still needs them, or "+
				"because of a repair: let that pipeline run or delete it, or else run ayder topic delete-before",
				OffsetRange{uint32(i), at(from, i), part.First})}
		}
	}
	if t.known().held != "" { // or each retry would download the file
		if why, _ := r.whyExpiring(m, f); why != "" {
			return hold{errors.New(why)}
		}
	}
	if err := r.readBack(t, m, f, from); err != nil {
		return err
	}
	if why, err := r.whyExpiring(m, f); err != nil {
		return err
	} else if why != "" {
		return hold{errors.New(why)}
	}
	if err := r.askMembers(pathOf(m, f.Name)); err != nil {
		return hold{fmt.Errorf("a majority of the nodes must be able to read the tier store, so check that "+
			"--tier-to is the same place on each: %w", err)}
	}
	return nil
}

func (r *runner) askMembers(path string) error {
	if r.options.AskMembers == nil {
		return nil
	}
	r.term.asking.Lock()
	defer r.term.asking.Unlock()
	err := r.options.AskMembers(r.ctx, path)
	if err == nil { // It has the majority's store, and nobody asks a leader.
		r.answers.failure.Store(nil)
	}
	return err
}

// readBack makes sure that a file has what the log has from some floors on. It uploads it again if it has not.
func (r *runner) readBack(t *topic, m *engine.Manifest, f *engine.TierFile, from floors) error {
	problem, err := r.compare(m, f, from)
	if problem == FileMissing || problem == FileDamaged {
		r.options.Logger.Warn("a file differs from the log, and is uploaded again before its eviction",
			"topic", m.Name, "file", f.Name, "problem", problem)
		var again stored
		if again, err = r.uploadAgain(m, f, problem == FileMissing); err != nil {
			return err
		}
		t.trust(f, again.bytes)
		problem, err = r.compare(m, f, from)
	}
	switch {
	case problem != "":
		return hold{fmt.Errorf("%s cannot be read back: it is %s", pathOf(m, f.Name), problem)}
	case isOpaque(err):
		return hold{err}
	}
	return err
}

// compare takes a file that differs from the log for a damaged one. It may have more: what a repair has taken out.
func (r *runner) compare(m *engine.Manifest, f *engine.TierFile, from floors) (problem string, _ error) {
	var inFile, inLog digest
	file, problem, err := r.files().verify(r.engine, m, f, func(i uint32, offset, ms uint64, rec *record.Record) error {
		if offset < at(from, int(i)) || r.engine.SkipGaps(streamOf(m.Topic, int(i)), offset) != offset {
			return nil
		}
		return inFile.add(i, offset, ms, rec)
	})
	if file == nil {
		return problem, err
	}
	var ch chunk
	for _, g := range file.Groups {
		i := int(g.Partition)
		add := func(offset, ms uint64, rec *record.Record) (bool, error) {
			return true, inLog.add(g.Partition, offset, ms, rec)
		}
		stop, err := ch.scan(r.call, streamOf(m.Topic, i), max(g.First, at(from, i)), g.Next, add)
		if err != nil && !isNeeded(r.engine, m.Topic, i, stop) {
			return "", broker.ErrManifestChanged // begin again, above the new floor
		} else if err != nil {
			return "", fmt.Errorf("partition %d: %w", i, err)
		}
	}
	if inFile.sum != inLog.sum {
		return FileDamaged, nil
	}
	return "", nil
}
