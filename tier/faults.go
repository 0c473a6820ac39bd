package tier

import (
	"cmp"
	"slices"
	"time"

	"ayder/engine"
)

// A file that is missing or unsound is uploaded again from the log. If it is the only copy it is lost, and is reported
// until it is back or its messages are deleted.

const (
	// The listing checks each file's size. The scrub reads evicted files whole, in cycles of scrubSteps steps, which is
	// 30 days. A file's number says in which step, and steps count from 1970. Those without a leader are made up for.
	// The count is prime, so the time of day varies.
	scrubStep  = time.Hour
	scrubSteps = 719

	// scrubSample is in how many cycles it gets to every file. Downloading all would cost more than storing them.
	scrubSample = 32
)

// fault is a needed file that has a problem.
type fault struct {
	number  uint64
	problem string
}

func findFault(faults []fault, number uint64) (int, bool) {
	return slices.BinarySearchFunc(faults, number, func(f fault, n uint64) int { return cmp.Compare(f.number, n) })
}

// without copies no list to take out its first item.
func without(faults []fault, number uint64) []fault {
	switch i, found := findFault(faults, number); {
	case !found:
		return faults
	case i == 0:
		return faults[1:]
	default:
		return slices.Concat(faults[:i], faults[i+1:])
	}
}

// describeFaults brings a survey's first few faults up to date, the lost files leading.
func (r *runner) describeFaults(m *engine.Manifest, s *survey) error {
	s.shown = nil
	for _, faults := range [][]fault{s.lost, s.missing} {
		for _, fault := range faults[:min(len(faults), namesShown-len(s.shown))] {
			f, err := entries{r.call, m}.firstIn(max(fault.number, m.First), fault.number+1)
			if err != nil {
				return err
			} else if f != nil {
				s.shown = append(s.shown, describeFile(f, fault.problem, r.isOnlyCopy(m, f)))
			}
		}
	}
	return nil
}

// noteFile keeps what is now known of a file. Only the log's lack of its messages lets a problem remain.
func (r *runner) noteFile(t *topic, m *engine.Manifest, number uint64, problem string) error {
	was := t.known().folder
	s := was
	s.missing, s.lost = without(s.missing, number), without(s.lost, number)
	if problem != "" {
		i, _ := findFault(s.lost, number)
		s.lost = slices.Concat(s.lost[:i], []fault{{number, problem}}, s.lost[i:])
	} else if len(s.missing)+len(s.lost) == len(was.missing)+len(was.lost) {
		return nil
	}
	s.otherStore = s.otherStore && len(s.lost) > 0
	if err := r.describeFaults(m, &s); err != nil {
		return err
	}
	t.learn(func(f *facts) { f.folder = s })
	if len(s.lost) > len(was.lost) {
		r.logLost(m, s)
	}
	return nil
}

func (r *runner) logLost(m *engine.Manifest, s survey) {
	r.options.Logger.Error("files in the tier store that are the only copy of their messages cannot be read: "+
		"put them back, or give them up", "topic", m.Name, "folder", m.Folder, "files", len(s.lost),
		"first", s.shown[:min(len(s.lost), len(s.shown))])
}

// checkFile reads a file unless its messages are deleted, and puts it right if it can.
func (r *runner) checkFile(t *topic, m *engine.Manifest, number uint64) error {
	f, err := entries{r.call, m}.firstIn(max(number, m.First), number+1)
	var found stored
	if f != nil && !neededFloors(r.engine, m).cover(f) {
		found, err = r.ensureStored(m, f)
		_, known := t.verified[number] // others take no memory, or a scrub would remember every file
		if err == nil && found.problem == "" && (known || found.bytes != f.Bytes) {
			t.trust(f, found.bytes)
		}
	}
	if err != nil {
		return err
	}
	return r.noteFile(t, m, number, found.problem)
}

// replaceMissing uploads one of the missing files again.
func (r *runner) replaceMissing(t *topic, m *engine.Manifest) error {
	folder := t.known().folder
	if len(folder.missing) == 0 {
		return nil
	}
	if err := r.own(); err != nil {
		return err
	}
	err := r.checkFile(t, m, folder.missing[0].number)
	if err == nil {
		r.wakeIn(0)
	}
	return err
}

// hasDeletedLost reports that the messages of a file that is shown as lost have been deleted since.
func (s survey) hasDeletedLost(e *engine.Engine, topic uint32) bool {
	return slices.ContainsFunc(s.shown, func(f MissingFile) bool {
		return f.OnlyCopy && !slices.ContainsFunc(f.Offsets, func(o OffsetRange) bool {
			return isNeeded(e, topic, int(o.Partition), o.NextOffset-1)
		})
	})
}

// scrub reads the next evicted file whose step has come.
func (r *runner) scrub(t *topic, m *engine.Manifest) error {
	if m.First >= m.Evicted || r.term.keeper.paused() != "" {
		return nil
	}
	now, all := r.period(scrubStep), r.scrubPeriod()
	if t.scrubStep == 0 {
		t.scrubStep = min(cmp.Or(m.Scrubbed, now), now) + 1
	}
	for t.scrubStep = max(t.scrubStep, now+1-min(now, all)); t.scrubStep <= now; t.scrubStep++ {
		number := r.engine.SkipGaps(engine.ManifestStream(m.Topic), max(t.scrubNext, m.First))
		number += (r.scrubbedIn(t.scrubStep) + all - number%all) % all
		if number >= m.Evicted && t.scrubNext == 0 {
			continue
		} else if number >= m.Evicted {
			return r.endScrubStep(t, m)
		}
		if err := r.listOnce(t, m); err != nil {
			return err
		}
		if err := r.checkFile(t, m, number); err != nil {
			return err
		}
		t.scrubNext = number + 1
		r.stats.scrubbed.Add(1)
		r.wakeIn(0)
		break
	}
	return nil
}

// scrubPeriod is the number of steps in which the scrub reads each file once.
func (s *Service) scrubPeriod() uint64 {
	if s.options.Reread > 0 {
		return uint64(max(s.options.Reread/scrubStep, 1))
	}
	return scrubSteps * scrubSample
}

// scrubbedIn is the remainder by scrubPeriod of the numbers of the files that a step reads. A cycle of the sample takes
// every scrubSample-th file, so that it reaches old and new ones, and small topics.
func (s *Service) scrubbedIn(step uint64) uint64 {
	if s.options.Reread > 0 {
		return step % s.scrubPeriod()
	}
	return step%scrubSteps*scrubSample + step/scrubSteps%scrubSample
}

// endScrubStep logs the progress, unless a file is damaged. No listing may show that, so the next leader must read it.
func (r *runner) endScrubStep(t *topic, m *engine.Manifest) error {
	if !slices.ContainsFunc(t.known().folder.lost, func(f fault) bool { return f.problem == FileDamaged }) {
		if _, err := r.change(m, func(next *engine.Manifest) { next.Scrubbed = t.scrubStep }); err != nil {
			return err
		}
	}
	t.scrubStep, t.scrubNext = t.scrubStep+1, 0
	r.wakeIn(0)
	return nil
}
