package engine

import (
	"errors"
	"fmt"
	"sync/atomic"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// tierKind is which topics are uploaded to a store, and the manifests that list their files. The engine only keeps
// both: package tier does the work. Each command holds a whole value, so a repair may take any of them out.
var tierKind = stateKind{
	name: "tiering",
	sections: []handler{
		onCatalogueShard(record.SectionTierRule, (*Engine).applyTierRule, (*Salvager).prepareTierRule),
		onCatalogueShard(record.SectionManifest, (*Engine).applyManifest, (*Salvager).prepareManifest),
	},
	rollback:    onlyOnCatalogueShard(func(e *Engine) { e.tiers.pending = pendingTier{} }),
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{tiersTag, captureTiers, restoreTiers},
	liveness:    liveness{snapshot: noSnapshots, hold: holdsNothing, missing: (*Engine).missingTierFiles},
	repair:      repair{reserve: (*Salvager).reserveForManifests, giveUp: (*Salvager).giveUpTierFiles},
}

// ErrUntierable is wrapped by the refusal of a tier rule, and of a setting that a tiered topic cannot have.
var ErrUntierable = errors.New("cannot be tiered")

// TierSettings say how a topic is tiered. A zero field means its default.
type TierSettings struct {
	UploadMs uint64 // the longest wait before a message is uploaded

	// What stays in the log after its upload. Zero is no limit.
	LocalMs    uint64
	LocalBytes uint64 // of the whole topic
}

// TierRule is about one topic, and ends with it, or about all present and future topics that match a glob.
type TierRule struct {
	Topic uint32
	Glob  string
	Off   bool // only for a topic, which patterns then leave out
	TierSettings
}

func (r TierRule) glob() string { return r.Glob }

// tiers belongs to the catalogue's loop, or to recovery. A topic's own rule is in its Topic.
type tiers struct {
	patterns  atomic.Pointer[globTable[TierRule]] // safe: a change replaces it
	manifests atomic.Pointer[manifestList]        // likewise
	asOf      atomic.Uint64                       // index of the last frame that changed any of it
	skipTo    uint64                              // asOf when it was restored: replay leaves frames up to here out
	pending   pendingTier
}

// pendingTier is the one change of a rule or a manifest that may be in flight.
type pendingTier struct {
	batch *record.Batch
	on    uint32    // the topic that gets a rule which is not Off
	head  *Manifest // or the new head
}

// TiersInUse reports whether the log has ever had a tier rule or a manifest. Any goroutine may ask.
func (e *Engine) TiersInUse() bool { return e.tiers.asOf.Load() != 0 }

// TierPatterns returns the rules with a glob, by precedence. Any goroutine may ask, and none may change the list.
func (e *Engine) TierPatterns() []TierRule { return e.tiers.patterns.Load().all() }

// TierRules returns the rules of topics, by id, and then TierPatterns. It walks all topics. Any goroutine may ask.
func (e *Engine) TierRules() (all []TierRule) {
	if !e.TiersInUse() {
		return nil
	}
	for t := range e.AllTopics() {
		if t.tier != nil {
			all = append(all, *t.tier)
		}
	}
	return append(all, e.TierPatterns()...)
}

// TierRuleOf returns the topic's own rule, which may be Off, or else that of the best pattern. It does not ask
// WhyUntierable. Any goroutine may call it.
func (e *Engine) TierRuleOf(t *Topic) (r TierRule, found bool) {
	if t.tier != nil {
		return *t.tier, true
	}
	return e.tierPatternOf(t)
}

func (e *Engine) tierPatternOf(t *Topic) (TierRule, bool) {
	for r := range e.tiers.patterns.Load().matching(t.Name()) {
		return r, true
	}
	return TierRule{}, false
}

const (
	untierableCompacted  = "it is or was compacted"
	untierableUnfinished = "it retains only unfinished messages"
)

// WhyUntierable returns "" if the topic can be tiered.
func (t *Topic) WhyUntierable() string {
	switch {
	case t.Mode() == Rocket:
		return "a rocket topic keeps its messages in memory only"
	case t.MayHaveHoles():
		return untierableCompacted
	case t.spec.OnlyUnfinished:
		return untierableUnfinished
	}
	return ""
}

// whyUntierable is Topic.WhyUntierable with the changes in flight.
func (c *Catalogue) whyUntierable(t *Topic) string {
	switch {
	case c.mayGetHoles(t):
		return untierableCompacted
	case c.pending.unfinished[t.id] > 0:
		return untierableUnfinished
	}
	return t.WhyUntierable()
}

func (c *Catalogue) mayGetHoles(t *Topic) bool {
	return t.MayHaveHoles() || c.pending.compacting[t.id] != nil
}

func untierable(t *Topic, why string) error {
	return fmt.Errorf("topic %q %w: %s", t.Name(), ErrUntierable, why)
}

// isTieredByName reports whether the topic's own rule is on, or about to be. A pattern forbids no setting: it leaves
// out the topics that cannot be tiered.
func (e *Engine) isTieredByName(t *Topic) bool {
	return (t.tier != nil && !t.tier.Off) || e.tiers.pending.on == t.id
}

// CheckTiered returns ErrUntierable if the update would make a topic untierable that has a rule of its own,
// or has evicted.
func (c *Catalogue) CheckTiered(t *Topic, u *RetentionUpdate) error {
	if u.turnsUnfinishedOn() && (c.engine.isTieredByName(t) || c.engine.hasEvicted(t)) {
		return fmt.Errorf(`topic %q is tiered, and one with "retain":"unfinished" %w`, t.Name(), ErrUntierable)
	}
	return nil
}

// whyTierForbidsCompaction returns "" if it does not. The files would keep what compaction promises to remove.
func (e *Engine) whyTierForbidsCompaction(t *Topic) string {
	switch coming := e.tiers.pending.head; {
	case e.isTieredByName(t), e.hasEvicted(t):
		return "it is tiered"
	case e.Manifest(t.id).hasFiles(), coming.hasFiles() && coming.Topic == t.id:
		return "it was tiered, and its files are not deleted yet"
	}
	return ""
}

// Tiering returns the batch with a change of a tier rule or a manifest that is not applied yet, or nil.
func (c *Catalogue) Tiering() *record.Batch { return c.engine.tiers.pending.batch }

// AdmitTierPattern refuses a glob that would be beyond the limits. owns is as for AdmitPatternPolicy.
func (e *Engine) AdmitTierPattern(glob string, owns func(glob string) bool) error {
	return e.tiers.patterns.Load().admit(glob, "tiering", owns)
}

// TierPattern sets the rule of a valid glob, or removes it if to is nil. Otherwise it is like TierTopic.
func (c *Catalogue) TierPattern(open Opener, glob string, to *TierSettings) (*record.Batch, error) {
	old, had := c.engine.tiers.patterns.Load().get(glob)
	r := TierRule{Glob: glob}
	if to != nil {
		r.TierSettings = *to
	}
	if had == (to != nil) && (!had || old == r) {
		return nil, nil
	}
	if to == nil {
		if err := c.engine.admitPatternRemoval(glob); err != nil {
			return nil, err
		}
	}
	return c.logTierRule(open, r, to != nil)
}

// TierTopic gives t a rule of its own, with a command in the batch that open returns. If to is nil it turns tiering
// off, despite the patterns that match now. It returns no batch if nothing changes. Tiering must be nil.
// Errors: ErrUntierable, ErrEvicted.
func (c *Catalogue) TierTopic(open Opener, t *Topic, to *TierSettings) (*record.Batch, error) {
	r, keep := TierRule{Topic: t.id, Off: to == nil}, true
	if to == nil && c.engine.hasEvicted(t) {
		return nil, fmt.Errorf("topic %q %w", t.Name(), ErrEvicted)
	} else if to == nil {
		_, keep = c.engine.tierPatternOf(t)
	} else if why := c.whyUntierable(t); why != "" {
		return nil, untierable(t, why)
	} else {
		r.TierSettings = *to
	}
	if had := t.tier != nil; had == keep && (!had || *t.tier == r) {
		return nil, nil
	}
	return c.logTierRule(open, r, keep)
}

func (c *Catalogue) logTierRule(open Opener, r TierRule, keep bool) (*record.Batch, error) {
	body := r.appendTo(nil, keep)
	b, err := open(len(body))
	if err != nil {
		return nil, err
	}
	b.AppendCommand(record.SectionTierRule, record.Stream{}, 0, body)
	c.engine.tiers.pending = pendingTier{batch: b}
	if !r.Off {
		c.engine.tiers.pending.on = r.Topic
	}
	return b, nil
}

// The states of a rule, on disk.
const (
	tierRuleRemoved = iota
	tierRuleOn
	tierRuleOff
)

// appendTo encodes the rule, or its removal, as docs/FORMAT.md specifies.
func (r *TierRule) appendTo(b []byte, keep bool) []byte {
	state := uint64(tierRuleOn)
	if !keep {
		state = tierRuleRemoved
	} else if r.Off {
		state = tierRuleOff
	}
	b = appendPrefixed(appendUvarints(b, tierVersion, uint64(r.Topic)), r.Glob)
	return appendUvarints(b, state, r.UploadMs, r.LocalMs, r.LocalBytes)
}

func readTierRule(d *codec.Reader) (r TierRule, keep bool) {
	d.Require(d.Uvarint() == tierVersion)
	r.Topic, r.Glob = readUint32(d), string(d.Prefixed())
	state := d.Uvarint()
	r.Off, r.UploadMs = state == tierRuleOff, d.Uvarint()
	r.LocalMs, r.LocalBytes = d.Uvarint(), d.Uvarint()
	d.Require(state <= tierRuleOff && r.Topic <= topicIDMax)
	d.Require((r.Topic != 0 && r.Glob == "") || (r.Topic == 0 && ValidGlob(r.Glob) && !r.Off))
	return r, state != tierRuleRemoved
}

func (e *Engine) applyTierRule(sec section) error {
	if sec.alreadyRestored(e.tiers.skipTo) {
		return nil
	}
	d := codec.NewReader(sec.Body)
	r, keep := readTierRule(&d)
	if !d.Done() || sec.Stream != (record.Stream{}) {
		return fmt.Errorf("tier rule of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	e.tiers.asOf.Store(sec.index)
	e.tiers.pending = pendingTier{}
	if r.Glob != "" {
		e.tiers.patterns.Store(e.tiers.patterns.Load().with(r, keep))
		return nil
	}
	return e.setOwnTierRule(r, keep)
}

func (e *Engine) setOwnTierRule(r TierRule, keep bool) error {
	t := e.catalogue.get(r.Topic)
	switch {
	case t == nil && e.catalogue.deleted(r.Topic):
		return nil
	case t == nil:
		return fmt.Errorf("tier rule of topic %d: no such topic: %w", r.Topic, ErrDiverged)
	}
	changed := *t
	changed.tier = nil
	if keep {
		changed.tier = &r
	}
	e.catalogue.replace(&changed)
	return nil
}
