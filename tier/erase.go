package tier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/backoff"
)

// Erasing is a removal that does not wait for a note to age, and that also rewrites the files of which a part is
// deleted. The leader's runner does it, and logs the floors that it has reached. So any node can see when it is done.

const (
	erasePatience     = 20 * time.Second // for which Erase waits while it sees no progress; longer than a request
	erasePollInterval = 20 * time.Millisecond
)

// erasure is what a removal does for Erase.
type erasure struct {
	floors floors // not only as far as they are uploaded, so that they can be compared with any node's
	number uint64 // of term.erasures
	left   string // why some deleted messages stay
}

// Unerased is a topic whose files may still hold deleted messages.
type Unerased struct{ Topic, Reason string }

// BeginErasing has the runners erase what is deleted now. That includes the archives of the topics that match, which
// may be "". It does not block, and does nothing unless this node leads.
func (s *Service) BeginErasing(e *engine.Engine, archives string) {
	tm := s.term.Load()
	if tm == nil {
		return
	}
	tm.erasing.Lock()
	defer tm.erasing.Unlock()
	for m := range e.Manifests() {
		if archives != "" && engine.MatchesGlob(archives, m.Name) {
			tm.topic(m).learn(func(f *facts) { f.confirmed = tm.erasures.Load() + 1 })
		}
	}
	tm.erasures.Add(1)
	tm.work.Ring()
}

// Erasure is a call of Erase.
type Erasure struct {
	Archives []string // the topics and patterns whose archives may go

	// Begin must make the leader call BeginErasing with its argument.
	Begin func(archives string) error
}

// Erase removes from the store what this node knows to be deleted, and returns what it could not. It blocks, on any
// node. had is what FoldersOf has returned before the leader was first asked to erase.
func (s *Service) Erase(ctx context.Context, log Log, had Folders, e Erasure) ([]Unerased, error) {
	if !s.HasStore() && len(had) == 0 {
		return nil, nil
	}
	r, stop := s.newRunner(ctx, s.term.Load(), log)
	defer stop()
	b := r.broker
	goals, left, err := r.erasureGoals(e.Archives)
	if err != nil {
		return nil, err
	}
	if len(goals) > 0 {
		for _, archives := range append([]string{""}, e.Archives...) {
			if err := e.Begin(archives); err != nil {
				return nil, err
			}
		}
		if goals, err = s.awaitErased(ctx, b, goals); err != nil {
			return nil, err
		}
		left = append(left, s.unerased(b, goals)...)
	}
	if !s.HasStore() {
		return left, nil
	}
	r.term = s.term.Load()
	defer r.hold(0)
	for _, u := range r.eraseRest(had) {
		if u.Topic != "" || len(goals) == 0 { // which have the same cause
			left = append(left, u)
		}
	}
	return left, ctx.Err()
}

// awaitErased returns the goals that are not reached.
func (s *Service) awaitErased(ctx context.Context, b *broker.Broker, goals []erasureGoal) ([]erasureGoal, error) {
	steps, progress := s.stats.erasing.Load(), time.Now()
	for {
		before := len(goals)
		goals = slices.DeleteFunc(goals, func(g erasureGoal) bool { return s.isErased(b.Engine(), g) })
		if now := s.stats.erasing.Load(); len(goals) < before || now != steps {
			steps, progress = now, time.Now()
		}
		hopeful := slices.ContainsFunc(goals, func(g erasureGoal) bool { return s.erasureObstacle(b, g) == "" })
		if !hopeful || time.Since(progress) >= erasePatience {
			return goals, nil
		}
		if !backoff.Sleep(ctx, erasePollInterval) {
			return nil, ctx.Err()
		}
	}
}

// erasureGoal is what Erase waits for in one topic.
type erasureGoal struct {
	manifest *engine.Manifest
	floors   floors // nil: the topic is deleted
}

// erasureGoals leaves out the archives that are not confirmed, and says so.
func (r *runner) erasureGoals(archives []string) (goals []erasureGoal, left []Unerased, err error) {
	for m := range r.engine.Manifests() {
		g, archived := erasureGoalOf(r.engine, m), ""
		if r.isErased(r.engine, g) {
			continue
		}
		if !slices.ContainsFunc(archives, func(glob string) bool { return engine.MatchesGlob(glob, m.Name) }) {
			if archived, err = r.whyArchived(r.call, m); err != nil {
				return nil, nil, err
			}
		}
		if archived != "" {
			left = append(left, Unerased{m.Name, archived})
		} else {
			goals = append(goals, g)
		}
	}
	return goals, left, nil
}

func erasureGoalOf(e *engine.Engine, m *engine.Manifest) erasureGoal {
	g := erasureGoal{m, neededFloors(e, m)}
	if e.TopicByID(m.Topic) == nil {
		g.floors = nil
	}
	return g
}

func (g erasureGoal) reached(e *engine.Engine) bool {
	m := e.Manifest(g.manifest.Topic)
	return m == nil || (g.floors != nil && !g.floors.exceed(m.Erased))
}

// isErased also asks the leader's last listing, because a restore or a late request may have left unknown files.
func (s *Service) isErased(e *engine.Engine, g erasureGoal) bool {
	m, tm := e.Manifest(g.manifest.Topic), s.term.Load()
	if m == nil || tm == nil || !s.HasStore() {
		return g.reached(e)
	}
	folder := tm.factsOf(m).folder
	return g.reached(e) && folder.unknownFiles == 0 && (folder.made || m.Next == 0)
}

// erasureObstacle says why waiting for a goal is pointless, as far as this node knows.
func (s *Service) erasureObstacle(b *broker.Broker, g erasureGoal) string {
	m, tm := b.Engine().Manifest(g.manifest.Topic), s.term.Load()
	switch {
	case m == nil:
		return ""
	case s.whyPaused(b, m) != "":
		return s.whyPaused(b, m)
	case tm == nil:
		return ""
	case !s.HasStore():
		return reasonNoStore
	}
	switch known := tm.factsOf(m); {
	case known.erasureTried != tm.erasures.Load():
		return ""
	case known.failure != "":
		return known.failure
	case known.erasures == known.erasureTried && known.unerasable != "":
		return known.unerasable
	case known.erasures == known.erasureTried && known.folder.unknownFiles == 0 && known.folder.orphans > 0:
		return "its folder has files whose entries a repair has lost, and that alone have some retained offsets: " +
			"once those are deleted or uploaded again, run ayder topic tier TOPIC --prune"
	case known.erasures == known.erasureTried && !known.folder.holdsOnlyKnown():
		return "its folder has files that the server does not know: delete them with ayder topic tier TOPIC --prune"
	}
	return ""
}

func (s *Service) unerased(b *broker.Broker, goals []erasureGoal) (all []Unerased) {
	for _, g := range goals {
		why := s.erasureObstacle(b, g)
		if why == "" {
			why = "the leader has not finished with them: see ayder topic tier, and erase again"
		}
		all = append(all, Unerased{g.manifest.Name, "its files in the tier store may hold deleted messages; " + why})
	}
	return all
}

// beginErasure gives the sweep its work, if erasing was asked for. It lists first, to find files without an entry.
func (r *runner) beginErasure(t *topic, m *engine.Manifest) error {
	asked := r.term.erasures.Load()
	if t.known().erasures == asked || (t.removal != nil && t.removal.erasure != nil) || m.Pending != nil {
		return nil
	}
	goal := erasureGoalOf(r.engine, m)
	e := &erasure{floors: goal.floors, number: asked}
	if goal.reached(r.engine) {
		var err error
		if m.Next > 0 && !t.known().folder.made {
			err = r.list(t, m)
		}
		e.end(t)
		return err
	}
	if known := t.known(); known.confirmed <= known.erasures {
		var err error
		if e.left, err = r.whyArchived(r.call, m); err != nil {
			return err
		} else if e.left != "" {
			e.end(t)
			return nil
		}
	}
	if err := r.own(); err != nil {
		if err == errPaused { // a resume must not set off what was asked for long ago
			e.end(t)
		}
		return err
	}
	if err := r.list(t, m); err != nil {
		return err
	}
	if t.known().folder.otherStore {
		e.left = reasonAllLost
	}
	rm, err := r.newRemoval(m, neededFloors(r.engine, m).uploaded(m))
	if err == nil {
		rm.erasure, t.removal = e, rm
	}
	return err
}

func (e *erasure) end(t *topic) {
	t.learn(func(f *facts) { f.erasures, f.unerasable = e.number, e.left })
}

// rewrite replaces a file by one that has only the messages that are still needed. It leaves a lost one as it is.
func (r *runner) rewrite(t *topic, m *engine.Manifest, f *engine.TierFile, e *erasure) error {
	found, err := r.dropDeleted(m, f)
	if (found.problem != "" || isOpaque(err)) && !r.isOnlyCopy(m, f) {
		found, err = r.uploadAgain(m, f, false)
	}
	switch {
	case err != nil:
		return err
	case found.problem != "":
		e.left = fmt.Sprintf("%s is %s, and is the only copy of other messages: put it back, or give it up",
			pathOf(m, f.Name), found.problem)
		return r.noteFile(t, m, f.Number, found.problem)
	}
	t.trust(f, found.bytes)
	return nil
}
