package plain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/broker"
	"ayder/internal/health"
	"ayder/raftlog"
	"ayder/tier"
)

const adviceTierFailing = "remove the cause; the leader tries again by itself, but retention does not wait for it"

func adviceTierDamage(topic, file string) string {
	return "put the file back, from the bucket's older versions or its archive; if it is gone for good, " +
		"let readers pass its messages: ayder topic tier " + topic + " --give-up " + file
}

// addTiers reports a cause that all topics share only once. A tenant sees it in each of its own topics instead.
func (r *Request) addTiers(l *health.List) {
	b := r.Server.Broker
	leads := b.Status().Role == raftlog.RoleLeader
	if !b.Engine().TiersInUse() {
		return
	}
	if !r.HasPrefix() {
		r.addTierAccess(l)
	}
	if !leads && r.Server.Tiers.HasStore() {
		r.addDamagedReads(l, nil)
		return
	}
	topics := r.tiers()
	r.addDamagedReads(l, topics)
	explained := !r.HasPrefix() && r.addTierStore(l, topics)
	for i := 0; leads && i < len(topics); i++ {
		addTierUploads(l, &topics[i], explained)
		addTierLosses(l, &topics[i], b.WallMs())
		addTierFiles(l, &topics[i])
	}
}

// addTierAccess says why this node cannot read the store, which every node must for evicted messages.
func (r *Request) addTierAccess(l *health.List) {
	tiers := r.Server.Tiers
	shown := func(reason string) string {
		if !r.administersAll() {
			return hiddenTierFailure
		}
		return reason
	}
	if !tiers.HasStore() {
		if n := r.Server.Broker.Engine().EvictedMessages(); n > 0 {
			l.Add(health.Problem{
				Kind:   health.TierReadsFailing,
				Reason: fmt.Sprintf("it has no --tier-to, so it cannot read the %d evicted messages", n),
				Advice: "restart it with the --tier-to under which they were evicted",
			})
		}
		return
	}
	if reason := r.tierReads().Failing; reason != "" {
		l.Add(health.Problem{
			Kind: health.TierReadsFailing, Reason: "it cannot read evicted messages: " + shown(reason),
			Advice: "check the store, and this node's --tier-to and credentials; readers skip nothing meanwhile",
		})
	}
	if reason := tiers.StoreProblem(); reason != "" {
		l.Add(health.Problem{
			Kind: health.TierUnreachable, Reason: "it could not serve evicted messages: " + shown(reason),
			Advice: "give every node the same --tier-to and credentials; a directory must be one that they all share",
		})
	}
}

// addDamagedReads has what readers on this node have met, which the leader's listing may not find for a day. It has one
// problem for a topic, and none if the topic's status reports lost files.
func (r *Request) addDamagedReads(l *health.List, topics []tier.Status) {
	reported := map[string]bool{}
	for _, s := range topics {
		if s.LostFiles > 0 {
			reported[s.Topic] = true
		}
	}
	for _, d := range r.tierReads().Damaged {
		t := r.Server.Broker.Engine().TopicByID(d.Topic)
		if t == nil || !r.CanAccess(t.Name()) || reported[t.Name()] {
			continue
		}
		reported[t.Name()] = true
		offsets := tier.OffsetRange{Partition: d.Partition, FirstOffset: d.First, NextOffset: d.Next}
		addTierProblem(l, health.TierDamage, &tier.Status{Topic: t.Name()},
			fmt.Sprintf("has evicted messages that cannot be read: %v, in %s: %s", offsets, d.Name, d.Reason),
			adviceTierDamage(t.Name(), d.Name))
	}
}

// addTierStore reports whether it has added a problem that holds up all uploads of this node.
func (r *Request) addTierStore(l *health.List, topics []tier.Status) bool {
	if !r.Server.Tiers.HasStore() {
		needsStore := func(s tier.Status) bool { return s.State == tier.StateFailing || s.State == tier.StatePaused }
		if len(r.Server.Broker.Engine().TierPatterns()) > 0 || slices.ContainsFunc(topics, needsStore) {
			l.Add(health.Problem{
				Kind:   health.TierNoStore,
				Reason: "it has no --tier-to, so while it leads, no tiered topic is uploaded and no file is deleted",
				Advice: "restart it with the --tier-to under which the topics were tiered; ayder topic tier lists them",
			})
		}
		return true
	}
	reason := r.tierRunnerFailure()
	if reason == "" {
		return false
	}
	if !r.administersAll() {
		reason = hiddenTierFailure
	}
	l.Add(health.Problem{Kind: health.TierFailing, Reason: "tiering is failing: " + reason, Advice: adviceTierFailing})
	return true
}

// tierRunnerFailure covers the store's failures, which the runner reports as its own.
func (r *Request) tierRunnerFailure() string {
	b := r.Server.Broker
	if d := b.Engine().Definitions().Find(tier.Kind, tier.Kind); d != nil {
		if is := b.RunnerStatus(d); is.State == broker.RunnerFailing {
			return is.Reason
		}
	}
	return ""
}

func addTierProblem(l *health.List, kind health.Kind, s *tier.Status, what, advice string) {
	topic := "the topic "
	if s.Deleted {
		topic = "the deleted topic "
	}
	l.Add(health.Problem{Kind: kind, Subject: s.Topic, Reason: topic + s.Topic + " " + what, Advice: advice})
}

// addTierUploads gives one reason why a topic is not uploaded, or not evicted.
func addTierUploads(l *health.List, s *tier.Status, explained bool) {
	switch {
	case s.State == tier.StatePaused:
		addTierProblem(l, health.TierPaused, s, "is not uploaded: "+s.Reason,
			"leave a copy paused; if this server is to own this store, run ayder topic tier '*' --resume")
	case explained:
	case s.State == tier.StateFailing:
		addTierProblem(l, health.TierFailing, s, "cannot be tiered at present: "+s.Reason, adviceTierFailing)
	case s.EvictionHeld != "":
		addTierProblem(l, health.TierEvictionHeld, s, "keeps more on disk than its limit: "+s.EvictionHeld,
			"remove the cause, and the leader evicts by itself; until then, watch the free space")
	case s.Late:
		waited := (time.Duration(s.LagMs) * time.Millisecond).Round(time.Second)
		addTierProblem(l, health.TierLate, s,
			fmt.Sprintf("is uploaded late: of %d waiting messages, the oldest is %v old", s.LagMessages, waited),
			"wait if it was just tiered, or the store was down; if ayder topic tier shows a growing lag, check the "+
				"leader's processor and its line to the store")
	}
}

func addTierLosses(l *health.List, s *tier.Status, nowMs uint64) {
	if s.AtRisk {
		addTierProblem(l, health.TierAtRisk, s, "will soon lose messages to retention that are not uploaded yet",
			"keep its messages longer (ayder topic retention) until the uploads have caught up")
	}
	if broker.IsRecentLoss(s.SkippedAtMs, nowMs) {
		addTierProblem(l, health.TierLoss, s,
			fmt.Sprintf("has had messages deleted before their upload: %d in all", s.SkippedMessages),
			"its files lack them for good; keep messages longer (ayder topic retention), or upload sooner "+
				"(ayder topic tier "+s.Topic+" --upload)")
	}
}

func addTierFiles(l *health.List, s *tier.Status) {
	if s.LostFiles > 0 && len(s.Missing) > 0 { // the lost ones come first
		advice := adviceTierDamage(s.Topic, s.Missing[0].Name)
		if s.State == tier.StatePaused {
			advice = "first check that --tier-to is where they were uploaded; if so, " + advice
		}
		addTierProblem(l, health.TierDamage, s,
			fmt.Sprintf("has lost files that were the only copy of their messages: %d; %s", s.LostFiles,
				describeLostFile(s.Missing[0])),
			advice)
	}
	if s.MissingFiles > s.LostFiles && s.State != tier.StatePaused { // if paused, they are probably in another store
		which := fmt.Sprint(s.MissingFiles - s.LostFiles)
		if i := slices.IndexFunc(s.Missing, func(f tier.MissingFile) bool { return !f.OnlyCopy }); i >= 0 {
			which += ", such as " + s.Missing[i].Name
		}
		addTierProblem(l, health.TierMissing, s, "has files that the store has lost or damaged: "+which,
			"the leader uploads them again; find out what has removed them, such as a lifecycle rule")
	}
	if s.Expiring != "" {
		addTierProblem(l, health.TierExpiring, s, "will lose evicted messages: "+s.Expiring,
			"change the bucket's lifecycle rules before that day; the report ends within an hour")
	}
	if len(s.Unknown) > 0 {
		which := fmt.Sprintf("%d, such as %s", s.UnknownFiles, s.Unknown[0])
		addTierProblem(l, health.TierUnknown, s, "has files in its folder that the log does not know: "+which,
			"queries read them too; copy away what you need of them, then: ayder topic tier "+s.Topic+" --prune")
	}
}

// rangesShown keeps a problem to a few lines, however many partitions a file has.
const rangesShown = 3

func describeLostFile(f tier.MissingFile) string {
	var ranges []string
	for _, r := range f.Offsets[:min(len(f.Offsets), rangesShown)] {
		ranges = append(ranges, r.String())
	}
	if len(f.Offsets) > rangesShown {
		ranges = append(ranges, "and others that ayder topic tier --status lists")
	}
	return fmt.Sprintf("%s is %s, with %s", f.Name, f.Problem, strings.Join(ranges, ", "))
}
