package plain

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/health"
	"ayder/internal/metrics"
	"ayder/internal/slow"
)

const (
	// reportTimeout is how long a node waits for its disk, its loops and other clusters. It is shorter than
	// health.NodeTimeout, so that whoever asks hears what hangs.
	reportTimeout   = 2 * time.Second
	commitWaitMax   = 5 * time.Second  // from which on a commit is stalled
	routesCheckAge  = 10 * time.Second // from which on a scrape has the other clusters checked again
	surveysMax      = 32               // at a time; each has a connection to every other node
	checksMax       = 256              // goroutines of startCheck, which may each hold a thread
	peerAnswerBytes = 1 << 20
)

var errTooManyChecks = problem.Overloaded.With("too many requests are waiting for the state of a node")

// problemChecks is what the requests for problems share. It does nothing between them.
type problemChecks struct {
	surveys, running atomic.Int32 // under way

	routes   atomic.Pointer[[]health.Problem] // what the last check of the other clusters has found
	routesAt atomic.Pointer[time.Time]        // when that began, or else the first scrape

	losses lossCheck
}

// Problems lists what is wrong on every node, or with local what this one knows without asking the others.
func Problems(r *Request) (any, error) {
	list, nodes, err := r.problems()
	if err != nil {
		return nil, err
	}
	return struct {
		OK      ok   `json:"ok"`
		Healthy bool `json:"healthy"`
		*health.List
		Omitted int              `json:"omitted"`
		Nodes   []health.Summary `json:"nodes,omitempty"`
	}{Healthy: list.Wrong() == 0, List: list, Omitted: list.Omitted(), Nodes: nodes}, nil
}

func (r *Request) problems() (list *health.List, nodes []health.Summary, err error) {
	s := r.Server
	self, err := r.localReport(s.checkRoutes)
	switch {
	case err != nil:
		return nil, nil, err
	case r.flag("local"):
		return health.LocalProblems(self), nil, nil
	case len(self.Status.Peers) > 1 && (s.Peers == nil || r.Authorization == nil):
		list = health.LocalProblems(self)
		list.Add(health.Problem{
			Kind:   health.Unchecked,
			Reason: health.NotSurveyed,
			Advice: "run ayder doctor, which asks each node itself",
		})
		return list, nil, nil
	}
	defer s.checks.surveys.Add(-1)
	if s.checks.surveys.Add(1) > surveysMax {
		return nil, nil, errTooManyChecks
	}
	v, scheme := &health.Survey{Get: r.getFromPeer, Timeout: health.NodeTimeout}, "http"
	if r.Secure {
		scheme = "https"
	}
	// The other nodes may be asking this one, and would wait for the turn.
	r.YieldTurn(func() { v.FromInside(context.Background(), self, scheme) })
	return v.Problems(), v.Summaries(), nil
}

// getFromPeer asks with the client's token, so that a node shows only what the client may see.
func (r *Request) getFromPeer(ctx context.Context, at *url.URL, path string, query url.Values) ([]byte, error) {
	to, target := proxy.Target{Addr: at.Host, TLS: r.Secure}, url.URL{Path: path, RawQuery: query.Encode()}
	request := proxy.NewRequest(&httpparse.Request{
		MethodText: []byte("GET"), Target: []byte(target.String()),
		Fields: []httpparse.Field{
			{Name: []byte("Authorization"), Value: r.Authorization},
			{Name: []byte("Accept"), Value: []byte("application/json")},
			{Name: []byte("Ayder-Compat"), Value: []byte("off")}, // or a refusal may have the status 200
		},
	}, to, nil, false, proxy.Client{})
	request.AwaitMemory = func(size int) error {
		if size > peerAnswerBytes {
			return errors.New("the answer is too large")
		}
		return nil
	}
	r.Server.Peers.Reached(to) // a node that is back must not be shunned for an earlier timeout
	a, err := r.Server.Peers.Do(ctx, to, request, nil)
	if both, is := err.(interface{ Unwrap() []error }); is && errors.Is(err, proxy.ErrNotSent) {
		err = both.Unwrap()[1] // the first speaks of the leader
	}
	if err != nil {
		return nil, err
	}
	if a.Status == 200 {
		return a.Body, nil
	}
	var said struct{ Message, Reason string }
	_ = json.Unmarshal(a.Body, &said) // otherwise the status has to do
	err = fmt.Errorf("status %d: %s", a.Status, said.Message)
	return nil, &health.Refusal{Status: a.Status, Reason: said.Reason, Err: err}
}

// startCheck runs f, which may hang, on a goroutine. The function that it returns waits for the result until ctx ends.
func startCheck[T any](ctx context.Context, e *problemChecks, f func() T) func() (result T, done bool) {
	results := make(chan T, 1)
	e.running.Add(1)
	go func() {
		defer e.running.Add(-1)
		results <- f()
	}()
	return func() (result T, done bool) {
		select {
		case result = <-results:
			return result, true
		case <-ctx.Done():
		}
		select { // the time may have gone on waiting for something else
		case result = <-results:
			return result, true
		default:
			return result, false
		}
	}
}

// localReport has this node report on itself, as far as the token may know.
func (r *Request) localReport(routes func(context.Context) []health.Problem) (report health.Report, err error) {
	s, b := r.Server, r.Server.Broker
	if s.checks.running.Load() >= checksMax {
		return report, errTooManyChecks
	}
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	own, self := &health.List{Prefixed: r.HasPrefix()}, Self{}
	stalled := func(reason string) {
		own.Add(health.Problem{
			Kind: health.Stalled, Reason: reason,
			Advice: "check the disk (dmesg, iostat), the load of the machine and, in a cluster, the followers",
		})
	}
	r.YieldTurn(func() {
		awaitLoops := startCheck(ctx, &s.checks, b.LoopProblems)
		awaitLosses := startCheck(ctx, &s.checks, func() bool { return s.checks.losses.run(b) })
		awaitSelf := startCheck(ctx, &s.checks, func() (self Self) {
			if s.Self != nil {
				self = s.Self()
			}
			return self
		})
		for _, p := range routes(ctx) {
			own.Add(p)
		}
		var done bool
		self, done = awaitSelf()
		if !done {
			stalled(fmt.Sprintf("its file system has not answered within %v", reportTimeout))
		}
		loops, done := awaitLoops()
		if !done {
			stalled(fmt.Sprintf("an event loop has not answered within %v", reportTimeout))
		} else if loops.CommitWait >= commitWaitMax {
			stalled(fmt.Sprintf("a write has been waiting for its commit for %v", loops.CommitWait.Round(time.Second)))
		}
		r.addPipelines(own, loops.Pipelines)
		r.addHandOvers(own, loops.HandOvers)
		r.addFullGroups(own, loops.FullGroups)
		r.addUnstoredPatterns(own, loops.UnstoredPatterns)
		if lists, done := awaitLosses(); lists || !done { // the check before has to do if this one takes long
			r.addLosses(own)
			r.addHeldQueues(own)
			r.addPipelineWarnings(own)
		}
	})
	r.addRestore(own)
	r.addRunners(own)
	r.addSplitPipelines(own)
	r.addLinks(own)
	r.addEdges(own)
	r.addTiers(own)
	r.addMoves(own)
	r.addRefusedWrites(own)
	r.addFullPools(own)
	for _, p := range s.RepeatedCommits.problems(r.CanAccessGroup) {
		own.Add(p)
	}
	if s.Problems != nil {
		s.Problems(own, !r.HasPrefix(), r.administersAll())
	}
	return health.Report{Status: s.status(self), NotReady: b.NotReadyReason(), Own: own}, nil
}

func (r *Request) administersAll() bool { return !r.As(auth.Admin).HasPrefix() }

// addRunners covers every kind of runner, since all report to the supervisor. Only the leader has any.
func (r *Request) addRunners(l *health.List) {
	for _, d := range r.Definitions() {
		if is := r.Server.Broker.RunnerStatus(d); is.State == broker.RunnerFailing {
			l.Add(health.Problem{
				Kind: health.Runner, Subject: d.Kind + " " + d.Name,
				Reason: fmt.Sprintf("the %s %s is failing: %s", d.Kind, d.Name, is.Reason),
				Advice: "remove the cause, or pause or delete the " + d.Kind + "; ayder runner list shows all runners",
			})
		} else if is.Halted {
			l.Add(health.Problem{
				Kind: health.Runner, Subject: d.Kind + " " + d.Name,
				Reason: fmt.Sprintf("the %s %s has halted: %s", d.Kind, d.Name, is.Reason),
				Advice: "remove the cause and resume it with --paused=false, or pause or delete the " + d.Kind,
			})
		} else if is.Mistake != "" {
			l.Add(health.Problem{
				Kind: health.Runner, Subject: d.Kind + " " + d.Name,
				Reason: fmt.Sprintf("the %s %s runs at the wrong times: %s", d.Kind, d.Name, is.Mistake),
				Advice: "remove the cause, and put the " + d.Kind + " again",
			})
		}
	}
}

// status is what GET /metrics_ha would tell a survey.
func (s *Server) status(self Self) *health.Status {
	st := s.Broker.Status()
	status := &health.Status{
		NodeID: st.NodeID, Role: st.Role.String(), Term: st.Term, Lag: st.Lag(), LostIndex: st.Lost,
		ClusterID: st.Cluster, AppliedIndex: st.AppliedIndex,
		Version: self.Version, AdvertiseAddr: self.AdvertiseAddr, Damaged: self.Damaged,
		DiskFree: self.DiskFree, DiskSize: self.DiskSize, DiskFull: self.DiskFull, ClockMs: time.Now().UnixMilli(),
	}
	if st.Leader != "" {
		status.Leader = &health.Leader{NodeID: st.Leader}
	}
	if correction := s.Broker.Options().ClockCorrection; correction != nil {
		status.ClockCorrection = correction().Milliseconds()
	}
	for i, n := range nodesOf(st) {
		status.Peers = append(status.Peers, health.Member{
			NodeID: n.NodeID, RaftAddr: n.RaftAddr, HTTPAddr: n.HTTPAddr, HTTPSAddr: n.HTTPSAddr, Voter: n.Voter,
			Connected: n.Connected, Lag: n.Lag, LastContactMs: n.LastContactMs, ClockAhead: st.Members[i].ClockAhead,
			TooOld: n.TooOld,
		})
	}
	return status
}

// checkRoutes asks the leader of every cluster that the routes name.
func (s *Server) checkRoutes(ctx context.Context) (found []health.Problem) {
	if s.Router == nil {
		return nil
	}
	s.checks.routesAt.Store(new(time.Now()))
	v := s.Router.View()
	clusters := v.Sorted()
	states, checks := make([]routing.Status, len(clusters)), sync.WaitGroup{}
	for i, c := range clusters {
		checks.Go(func() { states[i] = s.Router.Check(ctx, v, c) })
	}
	checks.Wait()
	for i, c := range clusters {
		// That this cluster has no leader is a problem of another kind.
		if is := states[i]; is.Reason != "" && (c.Name != v.Self || is.Leader != "") {
			found = append(found, health.Problem{
				Kind: health.Routes, Subject: c.Name, Reason: "the route to cluster " + c.Name + " fails: " + is.Reason,
				Advice: "run ayder doctor --cluster " + c.Name + ", and give every node the same routes file",
			})
		}
	}
	s.checks.routes.Store(&found)
	return found
}

// lastRoutes is checkRoutes for a scrape, which must not wait for other clusters. It shows what an earlier one began.
func (s *Server) lastRoutes(context.Context) []health.Problem {
	e := &s.checks
	at := e.routesAt.Load()
	if s.Router == nil || (at == nil && e.routesAt.CompareAndSwap(nil, new(time.Now()))) {
		return nil
	}
	if at != nil && time.Since(*at) >= routesCheckAge && e.routesAt.CompareAndSwap(at, new(time.Now())) {
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
			defer cancel()
			s.checkRoutes(ctx)
		}()
	}
	if found := e.routes.Load(); found != nil {
		return *found
	}
	return nil
}

// observeProblems leaves the metric out if the node cannot report, because zeros would say that all is well.
func observeProblems(r *Request, s *metrics.Sample) {
	if self, err := r.localReport(r.Server.lastRoutes); err == nil {
		s.Problems = health.LocalProblems(self)
	}
}

// Host says what on this node's machine hurts latency or durability.
func Host(r *Request) (any, error) {
	s := r.Server
	answer := struct {
		OK       ok               `json:"ok"`
		NodeID   string           `json:"node_id"`
		Findings []health.Finding `json:"findings"`
	}{NodeID: s.Broker.Status().NodeID, Findings: []health.Finding{}}
	if s.Host == nil {
		return answer, nil
	}
	if s.checks.running.Load() >= checksMax {
		return nil, errTooManyChecks
	}
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	var done bool
	since := r.duration("since", slow.SinceDefault)
	r.YieldTurn(func() {
		brief, cancel := context.WithTimeout(ctx, reportTimeout/4) // a loop that hangs keeps only its last seconds
		defer cancel()
		startCheck(brief, &s.checks, s.Broker.LoopProblems)()
		answer.Findings, done = startCheck(ctx, &s.checks, func() []health.Finding { return s.Host(since) })()
	})
	if !done {
		return nil, problem.Overloaded.With("the file system has not answered within %v", reportTimeout)
	}
	return answer, nil
}
