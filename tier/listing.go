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
	"ayder/tier/parquetfile"
)

const (
	// listEvery is the time between two listings of a folder. Its periods count from 1970, so no restart puts one off.
	listEvery = 24 * time.Hour

	namesShown   = 10   // of missing and of unknown files, in a status and in the log
	unknownMax   = 1000 // names that a listing keeps, for pruning
	expectedSize = 32   // bytes of an expected
)

// errElsewhere stops all writes to a folder in which none of the topic's files is.
var errElsewhere = errors.New(reasonElsewhere)

// survey is how a folder differs from its manifest.
type survey struct {
	missing      []uint64      // the numbers of files that are needed, and absent or unsound
	missingShown []MissingFile // the first of them
	unknown      []string      // the first names, in order, of files that look like ours and have no entry
	unknownFiles uint64
	orphans      uint64 // files whose entries a repair has lost, and that alone hold some offsets
	elsewhere    bool   // files are needed and none is there, so this is probably another store
	vanished     bool   // none is needed and none is there, although their deletion is not logged
}

func (s survey) holdsOnlyKnown() bool { return s.unknownFiles == 0 && s.orphans == 0 }

func (r *runner) today() uint64 { return r.broker.StampMs() / uint64(listEvery.Milliseconds()) }

// listIfDue makes the daily listing, and the one after a resume.
func (r *runner) listIfDue(t *topic, m *engine.Manifest) error {
	resumed := t.known().resumed
	if m.Next == 0 && !resumed {
		return nil
	}
	today := r.today()
	r.wakeIn(max(milliseconds((today+1)*uint64(listEvery.Milliseconds()))-milliseconds(r.broker.StampMs()), watchEvery))
	if !resumed && today <= max(t.listedDay, r.beganDay) {
		return nil
	}
	return r.list(t, m)
}

// prepareFolder must succeed before each change of a folder. It lists it, once in a term.
func (r *runner) prepareFolder(t *topic, m *engine.Manifest) error {
	if m.Next == 0 && m.Pending == nil && !t.known().resumed { // nothing was ever written there
		t.listed = true
	}
	if !t.listed {
		if err := r.list(t, m); err != nil {
			return err
		}
	}
	if t.known().folder.elsewhere {
		return errElsewhere
	}
	return nil
}

// list compares a folder with its manifest, and reports what differs.
func (r *runner) list(t *topic, m *engine.Manifest) error {
	was, today := t.known(), r.today()
	l := &listing{runner: r, topic: t, manifest: m, seed: maphash.MakeSeed()}
	steps := []func() error{l.expect, l.compare, l.confirm, l.findMissing, l.judgeOrphans, l.removeLeftovers}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	slices.Sort(l.survey.unknown)
	found := l.survey
	found.elsewhere = found.elsewhere && !was.resumed
	t.listed, t.listedDay = true, today
	t.learn(func(f *facts) { f.folder, f.resumed = found, f.resumed && !was.resumed })
	r.logSurvey(m, found)
	return nil
}

func (r *runner) logSurvey(m *engine.Manifest, s survey) {
	logger := r.options.Logger.With("topic", m.Name, "folder", m.Folder)
	if s.elsewhere {
		logger.Error("tiering is paused: "+reasonElsewhere, "files", len(s.missing))
	} else if len(s.missing) > 0 {
		logger.Warn("files are missing from the tier store, or damaged; they are uploaded again",
			"files", len(s.missing), "first", s.missingShown)
	}
	if s.vanished {
		logger.Warn("the files of deleted messages are not in the tier store; " +
			"unless their deletion was interrupted, they are in another store, where you must delete them yourself")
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
	orphans   []string   // files with the numbers of entries that a repair has lost
	leftovers []string   // incomplete writes of the manifest's own files
}

// expected is what a listing needs of an entry. It is small, because there may be hundreds of thousands.
type expected struct {
	number   uint64
	name     uint64 // a hash
	bytes    uint64
	gone     bool // the file was deleted
	needed   bool
	found    bool
	doubtful bool // its size does not show that it is the right file
}

func (l *listing) expect() error {
	m := l.manifest
	needed := neededFloors(l.engine, m)
	_, err := entries{l.call, m}.each(m.First, m.Next, func(f *engine.TierFile) (bool, error) {
		e := expected{number: f.Number, name: maphash.String(l.seed, f.Name), bytes: f.Bytes}
		e.gone, e.needed = floors(m.Gone).cover(f), !needed.cover(f)
		if bytes, ok := l.topic.verified[f.Number]; ok {
			e.bytes = bytes
		} else {
			e.doubtful = floors(m.Erased).cut(f, nil)
		}
		l.expected = append(l.expected, e)
		l.stats.workingBytes.Store(int64(cap(l.expected)) * expectedSize)
		return true, nil
	})
	return err
}

func (l *listing) compare() error {
	err := objstore.Walk(l.ctx, l.options.Store, l.manifest.Folder, func(o objstore.Object) error {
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
	case !hasEntry && m.First <= number && number < m.Next && o.Name == file:
		l.orphans = append(l.orphans, file)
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

// judgeOrphans keeps the files whose entries a repair has lost from being pruned, unless they are superfluous.
func (l *listing) judgeOrphans() error {
	for _, name := range l.orphans {
		superfluous, err := l.isSuperfluous(name)
		if err != nil {
			return err
		}
		if superfluous {
			l.addUnknown(name)
		} else {
			l.survey.orphans++
		}
	}
	return nil
}

// isSuperfluous reports whether the files that have entries hold all that is needed of another one.
func (l *listing) isSuperfluous(name string) (bool, error) {
	footer, _, err := l.readFooter(l.manifest, name)
	if err != nil {
		if damaged := errors.Is(err, parquetfile.ErrDamaged); damaged || isOpaque(err) {
			return damaged, nil
		}
		return false, err
	}
	for _, g := range footer.Groups {
		i := int(g.Partition)
		offset := l.firstNeeded(l.manifest.Topic, i, g.First, g.Next)
		for offset < g.Next {
			f, err := entries{l.call, l.manifest}.find(i, offset)
			if f == nil {
				return false, err
			}
			offset = f.Parts[i].End.Offset
		}
	}
	return true, nil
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

// findMissing also reads the doubtful files. One may be cut off, or rewritten by an erasure that a restore has undone,
// or a late request may have brought back what was erased.
func (l *listing) findMissing() error {
	m, s := l.manifest, &l.survey
	anyFound := false
	for _, e := range l.expected {
		anyFound = anyFound || (e.needed && e.found)
		if !e.needed || (e.found && !e.doubtful) {
			continue
		}
		number := e.number
		if !e.found && len(s.missing) >= namesShown {
			s.missing = append(s.missing, number)
			continue
		}
		f, err := entries{l.call, m}.firstIn(number, number+1)
		if err != nil {
			return err
		}
		if e.found {
			switch found, err := l.inspect(m, f); {
			case err != nil:
				return err
			case found.sound:
				l.topic.trust(f, found.bytes)
				continue
			}
		}
		if s.missing = append(s.missing, number); len(s.missing) <= namesShown {
			s.missingShown = append(s.missingShown, describeMissing(f))
		}
	}
	s.elsewhere = len(s.missing) > 0 && !anyFound
	empty := !slices.ContainsFunc(l.expected, func(e expected) bool { return e.found })
	s.vanished = empty && !s.elsewhere && m.Files > 0
	return nil
}

// removeLeftovers reports what it cannot delete as unknown, which stops no upload.
func (l *listing) removeLeftovers() error {
	for _, name := range l.leftovers {
		if err := l.delete(l.manifest, name); errors.Is(err, objstore.ErrUnavailable) {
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

// replaceMissing uploads one of the missing files again, if it is still needed.
func (r *runner) replaceMissing(t *topic, m *engine.Manifest) error {
	folder := t.known().folder
	if len(folder.missing) == 0 || folder.elsewhere {
		return nil
	}
	number := folder.missing[0]
	f, err := entries{r.call, m}.firstIn(max(number, m.First), number+1)
	if err != nil {
		return err
	}
	if f != nil && !neededFloors(r.engine, m).cover(f) {
		found, err := r.ensureStored(m, f)
		if err != nil {
			return err
		}
		t.trust(f, found.bytes)
	}
	folder.missing, folder.missingShown = folder.missing[1:], folder.missingShown[min(1, len(folder.missingShown)):]
	t.learn(func(f *facts) { f.folder = folder })
	r.wakeIn(0)
	return nil
}
