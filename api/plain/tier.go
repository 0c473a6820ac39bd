package plain

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/metrics"
	"ayder/raftlog"
	"ayder/tier"
	"ayder/tier/remote"
)

// hiddenTierFailure stands for an error that may name the bucket.
const hiddenTierFailure = "the reason is in the server's log, and is shown to a token with the admin role and no prefix"

type tierRuleAnswer struct {
	OK      ok     `json:"ok"`
	Topic   string `json:"topic,omitempty"`
	Pattern string `json:"pattern,omitempty"`
	Tiered  bool   `json:"tiered"`
	tierSettings
	Warning string `json:"warning,omitempty"`
}

// tierSettings are those in force. A limit that is not set is left out.
type tierSettings struct {
	UploadMs   uint64 `json:"upload_ms,omitempty"`
	LocalMs    uint64 `json:"local_ms,omitempty"`
	LocalBytes uint64 `json:"local_bytes,omitempty"`
}

func tierSettingsOf(rule engine.TierRule) tierSettings {
	return tierSettings{cmp.Or(rule.UploadMs, uint64(tier.UploadDefault.Milliseconds())), rule.LocalMs, rule.LocalBytes}
}

// tierChange has nil for what stays as it is.
type tierChange struct {
	UploadMs   *uint64 `json:"upload_ms"`
	LocalMs    *uint64 `json:"local_ms"`
	LocalBytes *uint64 `json:"local_bytes"`
}

func (q tierChange) apply(s *engine.TierSettings) error {
	setIfGiven(&s.UploadMs, q.UploadMs)
	setIfGiven(&s.LocalMs, q.LocalMs)
	setIfGiven(&s.LocalBytes, q.LocalBytes)
	switch {
	case s.UploadMs > wire.DelayMsMax:
		return problem.BadJSON.With("upload_ms must be at most 366 days")
	case max(s.LocalMs, s.LocalBytes) > math.MaxInt64:
		return problem.BadJSON.With("local_ms and local_bytes must be below 2^63; 0 lifts the limit")
	}
	return nil
}

func newTierRuleAnswer(name string) tierRuleAnswer {
	if strings.Contains(name, "*") {
		return tierRuleAnswer{Pattern: name}
	}
	return tierRuleAnswer{Topic: name}
}

// PutTier turns tiering on for a topic or a pattern. Settings that the request leaves out stay as they are.
func PutTier(r *Request) (any, error) {
	var q tierChange
	if err := r.optionalBody(&q); err != nil {
		return nil, err
	}
	name := r.Path["topic"]
	a := newTierRuleAnswer(name)
	rule, on := tierRuleOf(r.Server.Broker.Engine(), name)
	if err := q.apply(&rule.TierSettings); err != nil {
		return nil, err
	}
	a.Tiered, a.tierSettings = true, tierSettingsOf(rule)
	a.Warning = unitWarning(r.Body, "local_ms", "local_bytes", "upload_ms")
	if on && a.Topic != "" && rule.Glob != "" && q == (tierChange{}) { // a rule of its own would leave the pattern
		a.Pattern = r.visiblePattern(rule.Glob)
		return a, r.Confirm()
	}
	if a.Pattern != "" {
		p, _ := r.Pattern(name) // the router has checked it
		a.Warning = cmp.Or(a.Warning, r.hintIfUnmatched(p))
	}
	return a, r.Server.Tiers.Set(r.Call, name, &rule.TierSettings)
}

// DeleteTier stops the uploads of a topic, or removes the rule of a pattern.
func DeleteTier(r *Request) (any, error) {
	name := r.Path["topic"]
	a := newTierRuleAnswer(name)
	if _, on := tierRuleOf(r.Server.Broker.Engine(), name); !on && a.Pattern != "" {
		a.Warning = "exactly this pattern was not tiered, so nothing has changed; ayder topic tier lists those that are"
	}
	return a, r.Server.Tiers.Set(r.Call, name, nil)
}

// ResumeTier lets paused topics write to the store again.
func ResumeTier(r *Request) (any, error) {
	type answer struct {
		OK      ok     `json:"ok"`
		Resumed int    `json:"resumed"`
		Warning string `json:"warning,omitempty"`
	}
	if err := r.optionalBody(&struct{}{}); err != nil {
		return nil, err
	}
	done, err := r.Server.Tiers.Resume(r.Call, r.Path["topic"])
	return answer{Resumed: done.Topics, Warning: done.Warning}, err
}

// PruneTier deletes the files that look like the server's own, but are in no manifest.
func PruneTier(r *Request) (any, error) {
	type answer struct {
		OK      ok       `json:"ok"`
		Deleted []string `json:"deleted"`
		Warning string   `json:"warning,omitempty"`
	}
	if err := r.optionalBody(&struct{}{}); err != nil {
		return nil, err
	}
	warning := r.Server.Tiers.PruneWarning(r.Call, r.Path["topic"])
	files, err := r.Server.Tiers.Prune(r.Call, r.Path["topic"])
	return answer{Deleted: append([]string{}, files...), Warning: warning}, err
}

// DescribeTier shows how far a topic is uploaded.
func DescribeTier(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		tier.Status
	}
	t, err := r.Topic(r.Path["topic"])
	if err != nil {
		return nil, err
	}
	status, err := r.Server.Tiers.Status(r.Call, t)
	r.limitTierStatus(&status)
	return answer{Status: status}, err
}

// ListTiers shows the topics that are tiered or have files, and the patterns within the token's names.
func ListTiers(r *Request) (any, error) {
	type pattern struct {
		Pattern string `json:"pattern"`
		tierSettings
	}
	type answer struct {
		OK       ok            `json:"ok"`
		Tiers    []tier.Status `json:"tiers"`
		Count    int           `json:"count"`
		Patterns []pattern     `json:"patterns"`
	}
	list, glob := r.tiers(), r.Query["pattern"]
	if glob != "" {
		p, err := r.Pattern(glob)
		if err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(s tier.Status) bool { return !p.Matches(s.Topic) })
	}
	a := answer{Tiers: []tier.Status{}, Count: len(list), Patterns: []pattern{}}
	for _, rule := range r.Server.Broker.Engine().TierPatterns() {
		if r.CoversGlob(rule.Glob) {
			a.Patterns = append(a.Patterns, pattern{rule.Glob, tierSettingsOf(rule)})
		}
	}
	return withItems(r, a, list)
}

// tiers returns what the token may know of all tiering, without the partitions. It does not block.
func (r *Request) tiers() []tier.Status {
	b := r.Server.Broker
	if !b.Engine().TiersInUse() {
		return nil
	}
	list := slices.DeleteFunc(r.Server.Tiers.Glance(b), func(s tier.Status) bool { return !r.CanAccess(s.Topic) })
	for i := range list {
		r.limitTierStatus(&list[i])
	}
	return list
}

// limitTierStatus removes what belongs to the operator or to other tenants.
func (r *Request) limitTierStatus(s *tier.Status) {
	s.Pattern = r.visiblePattern(s.Pattern)
	if r.administersAll() {
		return
	}
	s.Location = ""
	if s.State == tier.StateFailing {
		s.Reason = hiddenTierFailure
	}
	if s.EvictionHeld != "" {
		s.EvictionHeld = hiddenTierFailure
	}
	if s.Expiring != "" {
		s.Expiring = hiddenTierFailure
	}
}

// visiblePattern is empty for a glob that reaches beyond the token's names, because its exclusions may name others.
func (r *Request) visiblePattern(glob string) string {
	if glob == "" || !r.CoversGlob(glob) {
		return ""
	}
	return glob
}

// tierRuleOf returns the rule of exactly this pattern, or the one by which this topic is uploaded.
func tierRuleOf(e *engine.Engine, topicOrGlob string) (none engine.TierRule, on bool) {
	if t := e.Topic([]byte(topicOrGlob)); t != nil {
		if rule, found := e.TierRuleOf(t); found && !rule.Off && t.WhyUntierable() == "" {
			return rule, true
		}
		return none, false
	}
	for _, rule := range e.TierPatterns() {
		if rule.Glob == topicOrGlob {
			return rule, true
		}
	}
	return none, false
}

// tieredOf reports whether a topic is uploaded. It is nil if it is not, and has no files either.
func tieredOf(e *engine.Engine, t *engine.Topic) *bool {
	_, on := tierRuleOf(e, t.Name())
	if m := e.Manifest(t.ID()); on || (m != nil && m.Files > 0) {
		return &on
	}
	return nil
}

func (r *Request) tierReads() remote.Stats {
	if r.Server.TierReads == nil {
		return remote.Stats{}
	}
	return r.Server.TierReads()
}

func observeTiers(r *Request, s *metrics.Sample) {
	b := r.Server.Broker
	if !b.Engine().TiersInUse() {
		return
	}
	if !r.HasPrefix() {
		is := r.tierReads()
		s.TierReads = &metrics.TierReads{
			Requests: is.Requests, Bytes: is.Bytes, Failures: is.Failures, Hits: is.Hits, Misses: is.Misses,
			Damaged: is.DamagedReads, Waiting: is.Waiting,
		}
	}
	if b.Status().Role != raftlog.RoleLeader {
		return
	}
	t := &metrics.Tiering{ByState: map[string]int{}}
	var troubled, others []metrics.TieredTopic
	for _, is := range r.tiers() {
		t.ByState[is.State]++
		t.Files += is.Files
		t.Bytes += is.Bytes
		topic := metrics.TieredTopic{
			Topic: is.Topic, Late: is.Late, EvictionHeld: is.EvictionHeld != "",
			LagMessages: is.LagMessages, LagMs: is.LagMs, Skipped: is.SkippedMessages, Bytes: is.Bytes,
			LocalBytes: is.StoredLocalBytes, EvictedBytes: is.EvictedBytes, LostFiles: is.LostFiles,
		}
		switch {
		case is.Deleted || is.State == tier.StateUnsupported: // a new topic may have the name of a deleted one
		case is.Late || is.SkippedMessages > 0 || topic.EvictionHeld || is.LostFiles > 0:
			troubled = append(troubled, topic)
		default:
			others = append(others, topic)
		}
	}
	all := append(troubled, others...)
	t.Topics = all[:min(len(all), metrics.TieredTopicsMax)]
	t.Omitted = len(all) - len(t.Topics)
	if !r.HasPrefix() {
		t.Work = new(metrics.TierWork(r.Server.Tiers.Stats()))
	}
	s.Tiering = t
}
