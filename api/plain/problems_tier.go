package plain

import (
	"fmt"
	"slices"
	"time"

	"ayder/broker"
	"ayder/internal/health"
	"ayder/raftlog"
	"ayder/tier"
)

const adviceTierFailing = "remove the cause; the leader tries again by itself, but retention does not wait for it"

// addTiers reports a cause that all topics share only once. A tenant sees it in each of its own topics instead.
func (r *Request) addTiers(l *health.List) {
	b := r.Server.Broker
	leads := b.Status().Role == raftlog.RoleLeader
	if !b.Engine().TiersInUse() || (!leads && r.Server.Tiers.HasStore()) {
		return
	}
	topics := r.tiers()
	explained := !r.HasPrefix() && r.addTierStore(l, topics)
	for i := 0; leads && i < len(topics); i++ {
		addTierUploads(l, &topics[i], explained)
		addTierLosses(l, &topics[i], b.WallMs())
		addTierFiles(l, &topics[i])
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

// addTierUploads gives one reason why a topic is not uploaded.
func addTierUploads(l *health.List, s *tier.Status, explained bool) {
	switch {
	case s.State == tier.StatePaused:
		addTierProblem(l, health.TierPaused, s, "is not uploaded: "+s.Reason,
			"if no other server uses its files, resume it: ayder topic tier "+s.Topic+" --resume, or '*' for all")
	case explained:
	case s.State == tier.StateFailing:
		addTierProblem(l, health.TierFailing, s, "cannot be tiered at present: "+s.Reason, adviceTierFailing)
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
	if len(s.Missing) > 0 && s.State != tier.StatePaused { // then they are probably in another store
		which := fmt.Sprintf("%d, such as %s", s.MissingFiles, s.Missing[0].Name)
		addTierProblem(l, health.TierMissing, s, "has files that the store has lost or damaged: "+which,
			"the leader uploads them again; find out what has removed them, such as a lifecycle rule")
	}
	if len(s.Unknown) > 0 {
		which := fmt.Sprintf("%d, such as %s", s.UnknownFiles, s.Unknown[0])
		addTierProblem(l, health.TierUnknown, s, "has files in its folder that the log does not know: "+which,
			"queries read them too; copy away what you need of them, then: ayder topic tier "+s.Topic+" --prune")
	}
}
