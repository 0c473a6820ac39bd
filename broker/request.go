package broker

import (
	"errors"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

// Request is the broker's view of a client's request. A front end keeps it for as long as it may rerun the request.
type Request struct {
	Scope      *auth.Scope    // what its token may do; nil where none is needed. See SetToken
	Engine     *engine.Engine // knows who owns topics; without it a token with a prefix can access none
	Access     Access
	Consistent bool // the client reads from the leader only

	// Set by the broker.
	Stream    record.Stream // what it was last routed to: ask Leader about this after ErrNotLeader
	Follower  bool          // it is served by a node that does not lead
	Confirmed bool          // this node led at some moment after the request came
	MadeQueue bool          // OpenQueue has created its group
	role      auth.Role     // that its call needs for the names that it uses: see rights.go
	adopting  bool          // a closed topic takes its commits: it is a move's, or a member's with a pattern
	caughtUp  uint64        // a bit for each loop whose writes it has waited for, in case they brought what it missed
}

const _ uint64 = 1 << (netpoll.LoopsMax - 1) // caughtUp has a bit for every loop

// Access says which node of a cluster may serve a request.
type Access uint8

// The kinds of access. A Consistent request that is LocalOrConfirmed or Local is treated as Coordinated.
const (
	Anywhere         Access = iota // any node, even one that was removed
	Local                          // any member, from what it has
	LocalOrConfirmed               // the leader once it is certain to lead; a follower from what it has
	Coordinated                    // only the leader, once it is certain to lead
	LeaderOnly                     // only the leader; a commit is its proof, if it has one (see ConfirmLeadership)
)

// ErrNotLeader means that nothing was done because the request needs the leader. It is never wrapped.
var ErrNotLeader = raftlog.ErrNotLeader

// Catalogue is the stream of the commands about topics, members of groups, schemas and pipelines.
var Catalogue = record.Stream{}

// onFollower records that this node is not the leader for r.
func (r *Request) onFollower() error {
	if r.Access == LeaderOnly || r.Access == Coordinated || r.Consistent {
		return ErrNotLeader
	}
	r.Follower = true
	return nil
}

// Leads reports whether this node accepts writes to a stream. Today one node leads them all; front ends must not rely
// on that.
func (l *Loop) Leads(record.Stream) bool { return l.leading() }

// leading reports whether this node leads any stream.
func (l *Loop) leading() bool {
	c := l.broker.options.Cluster
	return c == nil || (!l.term.over && c.Leading())
}

// CheckCanServe checks whether this node can serve r at all. It must precede any lookup, on every run of r, because a
// follower's state may be stale: a topic that it has not heard of may well exist.
func (l *Loop) CheckCanServe(r *Request) error {
	if l.broker.options.Cluster == nil {
		return nil
	}
	r.Follower = false
	if l.removed {
		l.checkMembership() // it may be back
	}
	switch {
	case r.Access == Anywhere:
		return nil
	case l.removed:
		return problem.NodeRemoved
	case !l.broker.options.Cluster.Leading():
		return l.notLeading(r)
	case l.term.over:
		return r.onFollower()
	case r.Access == LeaderOnly, r.Access == Local && !r.Consistent:
		return nil
	}
	return l.confirm(r)
}

// notLeading makes r wait if it needs the leader and this node has just been elected. The other nodes already send
// clients here, but it must first apply everything that earlier leaders committed.
func (l *Loop) notLeading(r *Request) error {
	err := r.onFollower()
	if err == nil {
		return l.broker.CheckHasLog()
	}
	if r.Confirmed || !elected(l.broker.options.Cluster) {
		return err
	}
	return &Wait{}
}

// Route checks whether r, which concerns stream s, can proceed here. It returns nil, ErrNotLeader or WrongLoop.
func (l *Loop) Route(r *Request, s record.Stream) error {
	r.Stream = s
	if !l.Leads(s) {
		if err := r.onFollower(); err != nil {
			return err
		}
	}
	if owner := l.engine.ShardOf(s); owner != l.index {
		return WrongLoop(owner)
	}
	return nil
}

// confirm returns a *Wait unless this node is known to have been the leader since r arrived.
func (l *Loop) confirm(r *Request) error {
	if c := l.broker.options.Cluster; c == nil || r.Confirmed || c.Leased() {
		return nil
	}
	return &Wait{}
}

// ConfirmLeadership decides whether r may be answered: once batch is committed, or now if that is nil. Otherwise it
// returns a *Wait. Every Task passes it before it answers, so operations and handlers need not care.
//
// A LeaderOnly request runs without proof that this node still leads, because its commit will be that proof. But only
// the open batch proves anything. One in flight may have reached a majority before r came, and this node may hear of
// that long after another has taken over. A request that is not in the open batch has written nothing, so its answer
// is a read: it needs the lease, or runs again after a barrier.
func (l *Loop) ConfirmLeadership(r *Request, batch *record.Batch) error {
	if open := l.batches.open; r.Access != LeaderOnly || (open != nil && open.batch == batch) {
		return nil
	}
	err := l.confirm(r)
	r.Confirmed = err == nil
	return err
}

// ConfirmRefusal decides whether r may be refused with err. It returns the error to use, which may be a *Wait. If it
// also returns a batch, the refusal is valid only once that batch is committed, and is lost with it.
//
// Like any read, a refusal that reveals state ("the next offset is 7") must be true at some moment between request and
// response. A leader's state can be wrong in three ways, and a single server's in the second:
//
//   - Not applied yet. The client may have seen a write on another node that this one has yet to apply, and denying it
//     would suggest that it was lost. The request is rerun once everything that could contain it is applied.
//   - Too new. The refusal depends on batches that may never be committed, so it waits for the last of them.
//   - Too old. Another node may lead by now. ConfirmLeadership rules that out.
func (l *Loop) ConfirmRefusal(r *Request, err error) (*record.Batch, error) {
	if _, elsewhere := err.(WrongLoop); elsewhere {
		return nil, err
	}
	owner := l.loopThatMayCreate(err)
	if owner != nil && l.broker.options.Cluster != nil &&
		!r.Follower && r.caughtUp&(1<<owner.index) == 0 && (owner != l || l.LastBatch() != nil) {
		r.caughtUp |= 1 << owner.index
		return nil, &Wait{loop: owner}
	}
	if e, ok := errors.AsType[*problem.Error](err); !ok || !e.FromState || r.Access != LeaderOnly {
		return nil, err
	}
	last := l.LastBatch()
	if wait := l.ConfirmLeadership(r, last); wait != nil {
		return nil, wait
	}
	return last, err
}

// loopThatMayCreate returns the loop whose writes could create what err reports as missing, or nil if err is not of
// that kind.
func (l *Loop) loopThatMayCreate(err error) *Loop {
	switch absent, ok := errors.AsType[*problem.Absent](err); {
	case ok:
		return l.broker.loops[absent.Shard]
	case errors.Is(err, problem.UnknownTopic), errors.Is(err, problem.UnknownPartition),
		errors.Is(err, problem.UnknownSchema), errors.Is(err, problem.UnknownPipeline):
		return l.broker.loops[engine.CatalogueShard]
	case errors.Is(err, problem.OffsetOutOfRange): // said by the partition's own loop, unless it is marked Absent
		return l
	}
	return nil
}
