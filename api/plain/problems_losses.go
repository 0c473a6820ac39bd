package plain

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker"
	"ayder/internal/health"
	"ayder/raftlog"
)

// A check of the groups that takes long is not repeated until a multiple of that time has passed.
const (
	lossCheckLong = 50 * time.Millisecond
	lossCheckRest = 20
)

// lossCheck finds the groups and pipelines that have lost messages, are about to, or hold jobs back, for all requests.
type lossCheck struct {
	running sync.Mutex
	restsTo time.Time                          // under running
	found   atomic.Pointer[[]broker.GroupLoss] // by the last check

	pipelines atomic.Pointer[[]broker.PipelineWarning] // likewise
	queues    atomic.Pointer[[]*broker.QueueStatus]    // likewise
}

// run checks again, unless a check is under way or rests. It reports whether this node lists the groups' problems.
// Every node could, so only the leader does.
func (c *lossCheck) run(b *broker.Broker) bool {
	if b.Status().Role != raftlog.RoleLeader {
		return false
	}
	if !c.running.TryLock() {
		return true
	}
	defer c.running.Unlock()
	began := time.Now()
	if began.Before(c.restsTo) {
		return true
	}
	if found, err := b.Losses(); err == nil {
		c.found.Store(&found)
	}
	if found, err := b.PipelineWarnings(); err == nil {
		c.pipelines.Store(&found)
	}
	if found, err := b.HeldQueues(); err == nil {
		c.queues.Store(&found)
	}
	if took := time.Since(began); took > lossCheckLong {
		c.restsTo = time.Now().Add(lossCheckRest * min(took, reportTimeout))
	}
	return true
}

func (r *Request) addLosses(l *health.List) {
	found := r.Server.checks.losses.found.Load()
	if found == nil {
		return
	}
	nowMs := r.Server.Broker.NowMs()
	for _, g := range *found {
		switch {
		case !r.CanAccessGroup(g.Topic, g.Group):
		case g.Jobs:
			l.Add(health.Problem{
				Kind: health.GroupLoss, Subject: g.Group,
				Reason: fmt.Sprintf("the queue group %s has lost jobs of the topic %s that were not done: %d in all",
					g.Group, g.Topic, g.Lost),
				Advice: "start or add workers, keep messages longer (ayder topic retention), or delete the group if " +
					"nobody needs it",
			})
		case broker.IsRecentLoss(g.LostAtMs, nowMs):
			l.Add(health.Problem{
				Kind: health.GroupLoss, Subject: g.Group,
				Reason: fmt.Sprintf("the group %s has lost messages of the topic %s that it had not read: %d in all",
					g.Group, g.Topic, g.Lost),
				Advice: "ayder group describe shows the partitions; start or add consumers, keep messages longer " +
					"(ayder topic retention), or delete the group if nobody needs it; if it no longer reads this " +
					"topic, delete only those offsets (ayder group delete GROUP --topic " + g.Topic + ")",
			})
		case broker.IsRecentLoss(g.UnreadAtMs, nowMs):
			l.Add(health.Problem{
				Kind: health.GroupUnread, Subject: g.Group,
				Reason: fmt.Sprintf("messages of the topic %s were deleted in partitions where the group %s has "+
					"neither a commit nor a member", g.Topic, g.Group),
				Advice: "if the group is meant to read those partitions, it has lost them; ayder group describe " +
					"shows which they are",
			})
		case g.AtRisk > 0:
			l.Add(health.Problem{
				Kind: health.GroupAtRisk, Subject: g.Group,
				Reason: fmt.Sprintf("retention will soon delete messages of the topic %s that the group %s has not "+
					"read: %d", g.Topic, g.Group, g.AtRisk),
				Advice: "start or add consumers, or keep messages longer (ayder topic retention)",
			})
		}
	}
}

// addRestore tells what no reader can be told: messages that it had not reached are gone with their offsets.
func (r *Request) addRestore(l *health.List) {
	b := r.Server.Broker
	restore := b.RestoreWithin(broker.RestoreRemembered)
	if restore == nil || b.Status().Role != raftlog.RoleLeader {
		return
	}
	date := func(ms uint64) string { return time.UnixMilli(int64(b.DateMs(ms))).UTC().Format(time.RFC3339) }
	l.Add(health.Problem{
		Kind: health.Restored,
		Reason: fmt.Sprintf("its log was restored, or cut by a repair, at %s; any write after %s is gone",
			date(restore.RestoredMs), date(restore.AfterMs)),
		Advice: "have producers send again what they sent between those times; a reader is told only if it had read it",
	})
}
