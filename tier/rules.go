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

// manifestsOf returns those of the topics with a name or a pattern, for a call that changes the store. A name must be
// that of a topic or of a folder.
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
	hasName := func(st Status) bool { return st.Topic == topicOrGlob }
	_, isGlob := engine.CutGlob(topicOrGlob)
	if all == nil && !isGlob && !slices.ContainsFunc(s.forgottenStatuses(s.term.Load()), hasName) {
		_, err := c.Topic(topicOrGlob)
		return nil, err
	}
	return all, nil
}
