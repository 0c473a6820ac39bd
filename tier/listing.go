package tier

import (
	"cmp"
	"errors"
	"hash/maphash"
	"slices"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
)

const (
	// listEvery is the time between two listings of a folder. Its periods count from 1970, so no restart puts one off.
	listEvery     = 24 * time.Hour
	listLostEvery = time.Hour

	namesShown   = 10   // of missing and of unknown files, in a status and in the log
	unknownMax   = 1000 // names that a listing keeps, for pruning
	expectedSize = 32   // bytes of an expected
)

// survey is how a folder differs from its manifest.
type survey struct {
	made         bool          // in this term
	missing      []fault       // that the log can replace, by number
	lost         []fault       // that it cannot, by number
	shown        []MissingFile // the first of them
	unknown      []string      // the first names, in order, of files that look like ours and have no entry
	unknownFiles uint64
	orphans      uint64 // files whose entries a repair has lost, and that alone hold some offsets
	otherStore   bool   // files are the only copy and none of them is there; no resume changes that
	expiring     string // why the store will delete such files
}

func (s survey) holdsOnlyKnown() bool { return s.unknownFiles == 0 && s.orphans == 0 }

// listIfDue makes the daily listing, and the one after a resume. A folder with evicted messages is also listed at the
// start of a term, so that a lost file stays reported, and more often while there is one, to see it come back.
func (r *runner) listIfDue(t *topic, m *engine.Manifest) error {
	folder, every := t.known().folder, listEvery
	asked := t.relisted != r.term.relistings.Load()
	if m.Next == 0 && !asked {
		return nil
	}
	if len(folder.lost) > 0 || folder.expiring != "" {
		every = listLostEvery
	}
	due := r.period(every) > max(t.listedAt, r.term.beganAt)/uint64(every.Milliseconds())
	due = due || (t.listedAt == 0 && m.First < m.Evicted)
	if due || asked || folder.hasDeletedLost(r.engine, m.Topic) {
		return r.list(t, m)
	}
	return nil
}

// listOnce lists a folder unless this term has.
func (r *runner) listOnce(t *topic, m *engine.Manifest) error {
	if t.listed {
		return nil
	}
	return r.list(t, m)
}

// list compares a folder with its manifest, and reports what differs.
func (r *runner) list(t *topic, m *engine.Manifest) error {
	asked, now := r.term.relistings.Load(), r.broker.StampMs()
	l := &listing{runner: r, topic: t, manifest: m, seed: maphash.MakeSeed(), hasGaps: hasGaps(r.engine, m)}
	steps := []func() error{
		l.expect, l.compare, l.confirm, l.findFaults, l.findExpiry, l.judgeOrphans, l.removeLeftovers,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	slices.Sort(l.survey.unknown)
	found := l.survey
	found.made = true
	if len(found.lost) > 0 || found.expiring != "" {
		r.period(listLostEvery)
	}
	t.listed, t.listedAt = true, now
	t.relisted = asked
	t.learn(func(f *facts) { f.folder = found })
	r.logSurvey(m, found)
	return l.showMembers()
}

func (r *runner) logSurvey(m *engine.Manifest, s survey) {
	logger := r.options.Logger.With("topic", m.Name, "folder", m.Folder)
	if len(s.lost) > 0 {
		r.logLost(m, s)
	}
	if s.expiring != "" {
		logger.Error("evicted messages are about to be lost: " + s.expiring)
	}
	if r.term.keeper.paused() != "" { // the other differences are expected
		return
	}
	if len(s.missing) > 0 {
		logger.Warn("files are missing from the tier store, or damaged; they are uploaded again",
			"files", len(s.missing), "first", s.shown[min(len(s.lost), len(s.shown)):])
	}
	if s.unknownFiles > 0 {
		logger.Warn("the tier store has files that the log does not know; queries see them until they are pruned",
			"files", s.unknownFiles, "first", s.unknown[:min(len(s.unknown), namesShown)])
	}
	if s.orphans > 0 {
		logger.Warn("the tier store has files whose entries a repair has lost; they stay", "files", s.orphans)
	}
}

// listing is one comparison of a folder with its manifest.
type listing struct {
	*runner
	topic    *topic
	manifest *engine.Manifest
	survey   survey

	seed      maphash.Seed
	expected  []expected // by number
	orphans   []string   // files whose entries a repair may have lost
	leftovers []string   // incomplete writes of the manifest's own files
	hasGaps   bool       // a repair has taken messages out of the log, which a file with any number may have
}

// expected is what a listing needs of an entry. It is small, because there may be hundreds of thousands.
type expected struct {
	number   uint64
	name     uint64 // a hash
	bytes    uint64
	gone     bool // the file was deleted
	needed   bool
	onlyCopy bool
	found    bool
	archived bool
	doubtful bool // its size does not show that it is the right file
}

func (l *listing) expect() error {
	m := l.manifest
	needed, lost := neededFloors(l.engine, m), l.topic.known().folder.lost
	_, err := entries{l.call, m}.each(m.First, m.Next, func(f *engine.TierFile) (bool, error) {
		e := expected{number: f.Number, name: maphash.String(l.seed, f.Name), bytes: f.Bytes}
		e.needed, e.onlyCopy = !needed.cover(f), isOnlyCopy(m, needed, f)
		e.gone = !e.needed && floors(m.Gone).cover(f) // a repair may have lost the floor
		if bytes, ok := l.topic.verified[f.Number]; ok {
			e.bytes = bytes
		} else {
			e.doubtful = floors(m.Erased).cut(f, nil)
		}
		if _, wasLost := findFault(lost, f.Number); wasLost {
			e.doubtful = true
		}
		l.expected = append(l.expected, e)
		l.hold(int64(cap(l.expected)) * expectedSize)
		return true, nil
	})
	return err
}

func (l *listing) compare() error {
	err := l.options.Store.Walk(l.ctx, l.manifest.Folder, func(o objstore.Object) error {
		l.see(o)
		return nil
	})
	slices.Sort(l.orphans) // a store lists in any order
	slices.Sort(l.leftovers)
	return l.request("list", l.manifest.Folder, err)
}

// see judges one object. Names of another form are somebody else's.
func (l *listing) see(o objstore.Object) {
	m := l.manifest
	file, number, ours := parseFileName(o.Name)
	if !ours {
		return
	}
	e := &expected{}
	i, hasEntry := slices.BinarySearchFunc(l.expected, number, func(e expected, n uint64) int {
		return cmp.Compare(e.number, n)
	})
	if hasEntry {
		e = &l.expected[i]
	}
	switch named := e.name == maphash.String(l.seed, file) || (m.Pending != nil && file == m.Pending.Name); {
	case named && o.Name != file:
		l.leftovers = append(l.leftovers, o.Name)
	case named && !e.gone:
		e.found, e.doubtful = true, e.doubtful || (o.Size >= 0 && uint64(o.Size) != e.bytes)
		e.archived = o.Archived
	case !hasEntry && m.First <= number && number < m.Next && o.Name == file:
		l.orphans = append(l.orphans, file)
	case o.Name == file:
		if l.hasGaps {
			l.orphans = append(l.orphans, file)
		} else {
			l.addUnknown(file)
		}
	default:
		l.addUnknown(o.Name)
	}
}

func (l *listing) addUnknown(name string) {
	l.survey.unknownFiles++
	if len(l.survey.unknown) < unknownMax {
		l.survey.unknown = append(l.survey.unknown, name)
	}
}

// confirm makes sure that the unknown files are not those of a later leader. If this node leads after the listing, each
// file that was written by right had been logged in the manifest that it has.
func (l *listing) confirm() error {
	err := l.call.ConfirmLeading()
	if err == nil && l.engine.Manifest(l.manifest.Topic) != l.manifest { // it may lead again, in a later term
		return broker.ErrManifestChanged
	}
	return err
}

// findFaults also reads the doubtful files. One may be cut off, or rewritten by an erasure that a restore has undone,
// or a late request may have brought back what was erased.
func (l *listing) findFaults() error {
	s := &l.survey
	for _, e := range l.expected {
		found, err := l.judge(e)
		switch {
		case err != nil:
			return err
		case found.problem != "" && e.onlyCopy:
			s.lost = append(s.lost, fault{e.number, found.problem})
		case found.problem != "" || found.unerased:
			s.missing = append(s.missing, fault{e.number, cmp.Or(found.problem, FileDamaged)})
		}
	}
	s.otherStore = len(s.lost) > 0 && !slices.ContainsFunc(l.expected, func(e expected) bool {
		return e.found && e.onlyCopy
	})
	return l.describeFaults(l.manifest, s)
}

func (l *listing) judge(e expected) (stored, error) {
	switch {
	case !e.needed:
		return stored{}, nil
	case !e.found:
		return stored{problem: FileMissing}, nil
	case e.archived && e.onlyCopy:
		return stored{problem: FileArchived}, nil
	case !e.doubtful:
		return stored{}, nil
	}
	f, err := entries{l.call, l.manifest}.firstIn(e.number, e.number+1)
	if err != nil {
		return stored{}, err
	}
	found, err := l.inspect(l.manifest, f)
	if err == nil && found.problem == "" && !found.unerased {
		l.topic.trust(f, found.bytes)
	}
	return found, err
}

// removeLeftovers reports what it cannot delete as unknown, which stops no upload.
func (l *listing) removeLeftovers() error {
	for _, name := range l.leftovers {
		if err := l.delete(pathOf(l.manifest, name)); errors.Is(err, objstore.ErrUnavailable) {
			return err
		} else if err != nil {
			l.addUnknown(name)
		}
	}
	return nil
}

// trust remembers the size of a sound file, so that no listing reads it again.
func (t *topic) trust(f *engine.TierFile, bytes uint64) {
	if t.verified == nil {
		t.verified = map[uint64]uint64{}
	}
	t.verified[f.Number] = bytes
}
