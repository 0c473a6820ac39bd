package plain

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/health"
	"ayder/internal/metrics"
	"ayder/internal/slow"
	"ayder/internal/timing"
	"ayder/netpoll"
	"ayder/raftlog"
)

// Ready reports whether writes are accepted or, with ignore_full_disk, would be if there were space.
func Ready(r *Request) (any, error) {
	type answer struct {
		Ready  bool   `json:"ready"`
		Reason string `json:"reason,omitempty"`
	}
	if check := r.Server.CheckDirectory; check != nil {
		r.YieldTurn(check)
	}
	notReady := r.Server.Broker.NotReadyReason
	if r.flag("ignore_full_disk") {
		notReady = r.Server.Broker.NotServingReason
	}
	if reason := cmp.Or(notReady(), r.whyElsewhere()); reason != "" {
		return Response{Status: 503, Header: "Retry-After: 1\r\n", value: answer{Reason: reason}}, nil
	}
	return answer{Ready: true}, nil
}

// whyElsewhere says why new clients should go to another node, or "". Load balancers and the libraries choose a node by
// Ready and Leader, and would keep coming back to one that refuses their connections.
func (r *Request) whyElsewhere() string {
	if r.OverLimit && len(r.Server.Broker.Status().Members) > 1 {
		return health.AtConnLimit
	}
	return ""
}

// Leader responds 200 only on the leader, for load balancers. Unlike Ready it does so even with a full disk, because
// the deletions that free space have to reach the leader. It is as certain as a read with consistency=leader.
func Leader(r *Request) (any, error) {
	type answer struct {
		Leader bool   `json:"leader"`
		Reason string `json:"reason,omitempty"`
	}
	r.Access = broker.Coordinated
	if r.Server.Broker.Status().Role != raftlog.RoleLeader || r.Confirm() != nil {
		return Response{Status: 503, value: answer{}}, nil
	}
	response := Response{Status: 200, value: answer{Leader: true}}
	if reason := r.whyElsewhere(); reason != "" {
		response = Response{Status: 503, value: answer{Reason: reason}}
	}
	if router := r.Server.Router; router != nil {
		response.Header = router.Report()
	}
	return response, nil
}

// Metrics responds in Prometheus' text format. It includes only the topics, groups and pipelines that the token may
// access.
func Metrics(r *Request) (any, error) {
	s := &metrics.Sample{Routes: r.Server.Routes}
	if err := observeLoops(r, s); err != nil {
		return nil, err
	}
	if !r.flag("totals") { // which is for whoever looks often: with thousands of topics these series are megabytes
		observeRunners(r, s)
		observeTiers(r, s)
		observeProblems(r, s)
		if err := cmp.Or(observeGroups(r, s), observePipelines(r, s), observeQueues(r, s)); err != nil {
			return nil, err
		}
	}
	observeTopics(r, s)
	r.Server.Broker.Observe(s)
	s.ResponseMemory.Used -= r.Reserved() // so that a server at rest shows none
	r.Server.Observe(s)
	text, err := r.Server.Exposition.Render(s, r.pace.Step)
	return Response{Status: 200, ContentType: metrics.ContentType, Body: text}, err
}

func observeTopics(r *Request, s *metrics.Sample) {
	first := smallest[*engine.Topic]{most: metrics.PartitionsMax, compare: byName, pace: &r.pace}
	series := !r.flag("totals")
	for t := range r.Server.Broker.Engine().AllTopics() {
		s.Topics++
		if series && r.CanAccess(t.Name()) {
			first.add(t)
			s.PartitionsTotal += int(t.Partitions())
		}
	}
	for _, t := range first.sorted() {
		s.Partitions = appendPartitions(s.Partitions, t)
	}
}

func observeLoops(r *Request, s *metrics.Sample) error {
	var timings []*timing.Snapshot
	err := r.OnEachLoop(func(l *broker.Loop) {
		recorder := r.Server.Recorders[l.Index()]
		timings = append(timings, recorder.Snapshot(), recorder.Past())
		s.Queues = append(s.Queues, l.Queues()...)
		s.CommitSpacingNs = max(s.CommitSpacingNs, l.CommitSpacingNs())
	})
	s.Timing = timing.Merge(timings...)
	return err
}

func observeGroups(r *Request, s *metrics.Sample) error {
	worst := smallest[metrics.GroupLag]{most: metrics.GroupLagsMax, compare: byLag, pace: &r.pace}
	members, losses := map[string]int{}, broker.LossSums{}
	memberships, err := r.Backlogs("", func(p broker.Position) {
		losses.Add(p)
		n := p.Partition.Stream().Partition
		worst.add(metrics.GroupLag{Group: p.Group, Topic: p.Topic, Partition: n, Messages: p.Lag()})
	})
	s.GroupLags, s.GroupLagsTotal = worst.sorted(), worst.total
	for _, g := range losses.Sorted() {
		if g.LostAtMs != 0 {
			g.LostAtMs = r.Server.Broker.DateMs(g.LostAtMs)
		}
		s.GroupLosses = append(s.GroupLosses, metrics.GroupLoss{
			Group: g.Group, Topic: g.Topic, Lost: g.Lost, AtRisk: g.AtRisk, LostAtMs: g.LostAtMs,
		})
	}
	for _, lag := range s.GroupLags { // so that an alert can tell a group that has lost its members
		members[lag.Group] = 0
	}
	r.GroupMembers("", memberships, func(m broker.GroupMember) { members[m.Group]++ })
	for _, name := range slices.Sorted(maps.Keys(members))[min(len(members), metrics.GroupsMax):] {
		delete(members, name)
	}
	s.GroupMembers = members
	return err
}

// byLag sorts the largest lag first. Ties are broken by name, because a series that comes and goes would fire no alert.
func byLag(a, b metrics.GroupLag) int {
	return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Group, b.Group),
		cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func observePipelines(r *Request, s *metrics.Sample) error {
	all, err := r.Pipelines()
	leads := r.Server.Broker.Status().Role == raftlog.RoleLeader
	for _, p := range all {
		m := metrics.Pipeline{
			Name: p.Spec().Name, Lag: p.Lag, Rows: p.Progress.Rows, State: p.State, HeldUp: leads && p.Waits(),
			Paused: p.Spec().Paused, Lost: p.Progress.Lost, LostPending: p.Overtaken, MemoryBytes: p.Memory.Bytes,
		}
		if c := p.Counts; c != nil {
			m.Late, m.Skipped = c.Late, c.Skipped
			m.Unusable = sumOf(c.Unusable[0]) + sumOf(c.Unusable[1])
			m.Missing, m.Missed = sumOf(c.Missing), sumOf(c.Missed)
			m.InputChanged = len(c.Changes) > 0
		}
		s.Pipelines = append(s.Pipelines, m)
	}
	return err
}

func appendPartitions(dst []metrics.Partition, t *engine.Topic) []metrics.Partition {
	for i := range t.Partitions() {
		if len(dst) >= metrics.PartitionsMax {
			break
		}
		st := t.Partition(i).Stats()
		dst = append(dst, metrics.Partition{
			Topic: t.Name(), Partition: i, EarliestOffset: st.Floor, NextOffset: st.Next, Bytes: st.Bytes,
		})
	}
	return dst
}

// Timing returns percentiles by route and stage. reset=1 clears them; the histograms of Metrics only grow.
func Timing(r *Request) (any, error) {
	reset := r.flag("reset")
	admin := r.As(auth.Admin)
	if err := cmp.Or(admin.CheckRole(), admin.CheckNoPrefix()); reset && err != nil {
		return nil, err
	}
	var timings []*timing.Snapshot
	err := r.OnEachLoop(func(l *broker.Loop) {
		recorder := r.Server.Recorders[l.Index()]
		timings = append(timings, recorder.Snapshot())
		if reset {
			recorder.Reset()
		}
	})
	return Response{Status: 200, Body: timing.Merge(timings...).AppendJSON(nil, r.Server.Routes)}, err
}

// SlowLog returns the last slow requests and their causes, with all that were answered before the call.
func SlowLog(r *Request) (any, error) {
	called, err := r.collectTimings()
	if err != nil {
		return nil, err
	}
	report := r.Server.Broker.Options().Slow.Report(called)
	for i := range report.Slow {
		r.LimitSlowEntry(&report.Slow[i])
	}
	report.NodeID = r.Server.Broker.Status().NodeID
	return report, nil
}

// History returns the node's recent times and slow requests, with all that were answered before the call.
func History(r *Request) (any, error) {
	called, err := r.collectTimings()
	if err != nil {
		return nil, err
	}
	step := r.duration("step", time.Minute)
	if r.flag("totals") {
		step = 0
	}
	history := r.Server.Broker.Options().Slow.History(r.duration("since", slow.SinceDefault), step, called)
	for _, c := range history.Causes {
		if c.Worst != nil {
			r.LimitSlowEntry(c.Worst)
		}
	}
	history.NodeID = r.Server.Broker.Status().NodeID
	return history, nil
}

// collectTimings has the loops hand over all that they have timed until the time that it returns.
func (r *Request) collectTimings() (until int64, err error) {
	until = netpoll.Now()
	for range 2 { // a loop reports its requests and stalls when its turn ends, so after it has run the first
		if err := r.OnEachLoop(func(l *broker.Loop) { l.Slow().Flush() }); err != nil {
			return 0, err
		}
	}
	return until, nil
}
