package broker

import (
	"encoding/json"
	"time"

	"ayder/engine"
	"ayder/internal/auth"
)

// The leader does a pipeline's or a runner's work only while its creator has the rights for it; see rights.go.
// The verdict is not logged. Each leader judges by its own tokens, so the work also waits after a restart or a
// failover, and goes on when the right returns.

// The kinds of definitions that tokens create, besides ScheduleKind.
const (
	PushKind = "push"
	LinkKind = "link"
)

// lostRights is the reason of work that waits for them. It names no token or topic, because several tenants see it.
const lostRights = "the token that defined it was removed, has expired, or has lost a right that it needs"

// expiryCheckMax bounds the wait for a token's expiry, since the clock may be set meanwhile.
const expiryCheckMax = time.Hour

// Creator is what a definition keeps of the token that last gave it, as the member "creator" of its body. Work without
// one always runs.
type Creator struct {
	Token  string `json:"token"`
	Tenant string `json:"tenant,omitempty"`
}

// runnerClaim is the part of a definition's body that its rights depend on.
type runnerClaim struct {
	Creator Creator `json:"creator"`
	Remote  string  `json:"remote"`
}

func readRunnerClaim(d *engine.Definition) (c runnerClaim) {
	_ = json.Unmarshal(d.Body, &c) // one that cannot be read does no work, and its runner says why
	return c
}

// successors returns the tokens that count now. It is the same pointer until they are reloaded or one expires, and nil
// if the broker has no tokens. Any goroutine may ask.
func (b *Broker) successors() *auth.Successors {
	if b.options.Creators == nil {
		return nil
	}
	for {
		known, tokens := b.tokens.Load(), b.options.Creators.Load()
		if known != nil && known.IsCurrent(tokens, b.WallMs) {
			return known
		}
		b.tokens.CompareAndSwap(known, tokens.Successors(b.WallMs))
	}
}

// TokensChanged has the pipelines and runners follow a reload. It does not wait for them.
func (b *Broker) TokensChanged() {
	b.successors() // so that no loop has to index them
	select {
	case <-b.started:
		postAll(b.owners, func(l *Loop) { l.pipelines.reconcile() }) // the supervisor looks at the end of that turn
	default:
	}
}

// pipelineVerdict says whether a version of a pipeline may run with a set of tokens.
type pipelineVerdict struct {
	of      *engine.Pipeline
	tokens  *auth.Successors
	allowed bool
}

// mayRun remembers its verdict, because that takes a parse of the definition. The pipeline's worker calls it too.
func (p *pipeline) mayRun(of *engine.Pipeline) bool {
	tokens, v := p.loop.broker.successors(), p.verdict.Load()
	if v == nil || v.of != of || v.tokens != tokens {
		v = &pipelineVerdict{of, tokens, pipelineMayRun(p.loop.engine, tokens, of)}
		p.verdict.Store(v)
	}
	return v.allowed
}

// waitsForRights is false for a pipeline that would not run with them either.
func (p *pipeline) waitsForRights() bool {
	return p.state != stateFailed && !p.Spec().Paused && !p.mayRun(p.Pipeline)
}

// mayRun is true for a paused definition, whose runner does no work for anybody.
func (r *Runner) mayRun(tokens *auth.Successors) bool {
	return r.Definition.Paused || runnerMayRun(r.broker.Engine(), tokens, r.Definition, r.claim())
}

// wakeAtExpiry gives the loop a turn when the next token expires, since a runner may be busy while the loop is idle.
func (s *supervisor) wakeAtExpiry(l *Loop) {
	l.StopTimer(&s.expiry)
	if s.tokens == nil || s.tokens.UntilMs == 0 || s.wanted.Runners() == 0 {
		return
	}
	leftMs := min(max(int64(s.tokens.UntilMs)-int64(l.broker.WallMs()), 1), expiryCheckMax.Milliseconds())
	l.SetTimer(&s.expiry, l.net.Now()+leftMs*int64(time.Millisecond), func(int64) {
		s.reconcile(l)
		s.wakeAtExpiry(l)
	})
}
