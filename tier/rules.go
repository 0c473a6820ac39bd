package tier

import (
	"errors"
	"slices"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// Set turns tiering on for a topic or a pattern, or off if to is nil. The caller has checked the rights.
func (s *Service) Set(c *broker.Call, topicOrGlob string, to *engine.TierSettings) error {
	if to == nil {
		return c.SetTierRule(topicOrGlob, nil)
	}
	if !s.HasStore() {
		return problem.TierConflict.With("%s", reasonNoStore)
	}
	var topics []*engine.Topic
	_, isGlob := engine.CutGlob(topicOrGlob)
	if isGlob {
		if !engine.ValidGlob(topicOrGlob) {
			return problem.BadTopic
		}
		pattern := engine.Pattern{Glob: topicOrGlob, Within: []string{"*"}}
		topics = slices.DeleteFunc(c.Engine.Topics(), func(t *engine.Topic) bool { return !pattern.Matches(t.Name()) })
	} else {
		t, err := c.Topic(topicOrGlob)
		if err != nil {
			return err
		}
		if why := t.WhyUntierable(); why != "" {
			return problem.TierConflict.With("topic %q cannot be tiered: %s", t.Name(), why)
		}
		topics = append(topics, t)
	}
	if err := prepare(c, topics, !isGlob); err != nil {
		return err
	}
	return c.SetTierRule(topicOrGlob, to)
}

// prepare logs what a rule needs before the rule itself, so that no crash leaves one that does not work. With
// withFolder, the topics get their folders even if they are empty.
func prepare(c *broker.Call, topics []*engine.Topic, withFolder bool) error {
	_, _, err := c.Define(Kind, Kind, func(*engine.Definition) (*engine.Definition, error) {
		return &engine.Definition{Body: []byte("{}")}, nil
	})
	for _, t := range topics {
		if _, on := ruleOf(c.Engine, t); err == nil && !on && t.WhyUntierable() == "" {
			err = untilSettled(func() error { return beginAtFloors(c, t, withFolder) })
		}
		if errors.Is(err, engine.ErrNoTopic) {
			err = nil
		}
	}
	return err
}

// untilSettled repeats a change of a manifest that the runner or the watcher has overtaken.
func untilSettled(change func() error) (err error) {
	for err = change(); errors.Is(err, broker.ErrManifestChanged); {
		err = change()
	}
	return err
}

// beginAtFloors keeps what was deleted while a topic was not tiered from counting as skipped.
func beginAtFloors(c *broker.Call, t *engine.Topic, withFolder bool) error {
	old := c.Engine.Manifest(t.ID())
	m := old
	if m == nil {
		m = newManifest(c.Broker(), t)
	}
	if m.Pending != nil || (newSkips(c.Engine, t, m) == 0 && (old != nil || !withFolder)) {
		return nil
	}
	next, _, err := skipToFloors(c, t, m)
	if err == nil {
		_, err = c.PutManifest(t.ID(), old, next, nil)
	}
	return err
}

// Resume lets paused topics go on, deleted ones too, and returns how many there were. The leader then lists their
// folders, and uploads again what is missing there and still in the log.
func (s *Service) Resume(c *broker.Call, topicOrGlob string) (topics int, err error) {
	all, err := s.manifestsOf(c, topicOrGlob)
	if err != nil || len(all) == 0 {
		return 0, err
	}
	if err := prepare(c, nil, false); err != nil { // a repair may have lost the runner's definition
		return 0, err
	}
	tm, err := s.awaitTerm(c)
	if err != nil {
		return 0, err
	}
	for _, m := range all {
		paused := forked(c.Broker(), m) || tm.factsOf(m).folder.paused != ""
		if err := tm.resume(c, m); err != nil {
			return topics, err
		}
		if paused {
			topics++
		}
	}
	return topics, nil
}

func (tm *term) resume(c *broker.Call, m *engine.Manifest) error {
	tm.topic(m).learn(func(f *facts) { f.resumed, f.folder.paused = true, "" })
	defer tm.work.Ring()
	return untilSettled(func() error {
		m := c.Engine.Manifest(m.Topic)
		if m == nil || !forked(c.Broker(), m) {
			return nil
		}
		next := *m
		next.Branch = c.Broker().Branch()
		_, err := c.PutManifest(m.Topic, m, &next, nil)
		return err
	})
}

// resumeAfterTakeOver resumes the topics that were running when the backup was made. One that an earlier restore had
// paused stays so: its owner is not the server that has given way.
func (s *Service) resumeAfterTakeOver(c *broker.Call, tm *term) error {
	if !s.options.TookOver {
		return nil
	}
	b, former := c.Broker(), ""
	for _, epoch := range slices.Backward(b.NumberedEpochs()) {
		if former = epoch.Branch; former != b.Branch() {
			break
		}
	}
	for m := range c.Engine.Manifests() {
		if m.Branch == former && m.Branch != "" && forked(b, m) { // a repair's new head has no branch
			if err := tm.resume(c, m); err != nil {
				return err
			}
		}
	}
	return nil
}

// manifestsOf returns those of the topics with a name or a pattern, for a call that changes the store.
func (s *Service) manifestsOf(c *broker.Call, topicOrGlob string) (all []*engine.Manifest, _ error) {
	if err := c.Confirm(); err != nil {
		return nil, err
	}
	if !s.HasStore() {
		return nil, problem.TierConflict.With("%s", reasonNoStore)
	}
	for m := range c.Engine.Manifests() {
		if engine.MatchesGlob(topicOrGlob, m.Name) {
			all = append(all, m)
		}
	}
	if _, isGlob := engine.CutGlob(topicOrGlob); all == nil && !isGlob {
		_, err := c.Topic(topicOrGlob)
		return nil, err
	}
	return all, nil
}
