package broker

import (
	"context"
	"errors"
	"strings"
	"time"

	"ayder/broker/problem"
	"ayder/raftlog"
)

const (
	changesMax    = 16               // changes of the cluster under way
	changeTimeout = 30 * time.Second // for a change of the cluster
	successorWait = 5 * time.Second  // for a leader's successor to be heard of
)

// AddNode adds a node that receives the log but does not vote yet.
func (c *Call) AddNode(p raftlog.Peer) error {
	for _, m := range c.broker.Status().Members {
		if m.ID != p.ID && strings.EqualFold(m.ID, p.ID) { // AYDER_HA_NODES could not list both
			return problem.NodeConflict.With("%q and the member %q differ only in case", p.ID, m.ID)
		}
	}
	return c.changeCluster(func(ctx context.Context, cl Cluster) error { return cl.Add(ctx, p) })
}

// PromoteNode gives a node a vote.
func (c *Call) PromoteNode(id string) error {
	return c.changeCluster(func(ctx context.Context, cl Cluster) error { return cl.Promote(ctx, id) })
}

// RemoveNode takes a node out.
func (c *Call) RemoveNode(id string) error {
	return c.changeCluster(func(ctx context.Context, cl Cluster) error { return cl.Remove(ctx, id) })
}

// Transfer hands leadership to a node, or to the best one if id is empty. It returns the new leader, if known.
func (c *Call) Transfer(id string) (leader string, err error) {
	err = c.changeCluster(func(ctx context.Context, cl Cluster) error {
		before := cl.Status()
		if leader = before.Leader; id != "" && id == leader {
			return nil
		}
		if err := cl.Transfer(ctx, id); err != nil {
			return err
		}
		leader = c.broker.successor(ctx, before)
		return nil
	})
	return leader, err
}

// successor waits until this node learns the new leader after a transfer; there is none until that node announces
// itself. It returns "" on timeout.
func (b *Broker) successor(ctx context.Context, before *raftlog.Status) string {
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()
	for {
		change := b.NextLeaderChange()
		if st := b.Status(); st.Leader != "" && (st.Leader != before.NodeID || st.Term > before.Term) {
			return st.Leader
		}
		select {
		case <-change.Done():
		case <-ctx.Done():
			return ""
		}
	}
}

// elected reports that this node has won its term, even if it is not serving yet.
func elected(c Cluster) bool { return c.Status().Role == raftlog.RoleLeader }

// confirmLeader is ReadBarrier for a node that may still be about to serve.
func (b *Broker) confirmLeader(ctx context.Context) error {
	c := b.options.Cluster
	for change := b.NextLeaderChange(); !c.Leading() && elected(c) && ctx.Err() == nil; change = b.NextLeaderChange() {
		select {
		case <-change.Done():
		case <-ctx.Done():
		}
	}
	return c.ReadBarrier(ctx)
}

func (c *Call) changeCluster(change func(context.Context, Cluster) error) error {
	b := c.broker
	if b.options.Cluster == nil {
		return problem.NotClustered
	}
	defer b.changing.Add(-1)
	if b.changing.Add(1) > changesMax {
		return problem.Overloaded.With("%d cluster changes are already in progress", changesMax)
	}
	ctx, cancel := context.WithTimeout(b.lifetime, changeTimeout)
	defer cancel()
	switch err := change(ctx, b.options.Cluster); {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, raftlog.ErrUnknownNode):
		return problem.UnknownNode.With("no such node in the cluster: %v", err)
	case errors.Is(err, raftlog.ErrConflict), errors.Is(err, raftlog.ErrNotCurrent):
		return problem.NodeConflict.With("the cluster's current state does not allow that change: %v", err)
	case errors.Is(err, raftlog.ErrLeadershipLost):
		return problem.LeadershipLost
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return problem.CommitTimeout
	default:
		return problem.ChangeFailed.With("%v", err)
	}
}
