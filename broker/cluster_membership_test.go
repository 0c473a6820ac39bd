package broker

import (
	"context"
	"testing"

	"ayder/raftlog"
)

// TestTransferWithoutASuccessor says so by not naming one.
func TestTransferWithoutASuccessor(t *testing.T) {
	c := &leadingCluster{status: raftlog.Status{NodeID: "n1", Term: 3}}
	b := &Broker{options: Options{Cluster: c}}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if got := b.successor(ctx, &raftlog.Status{NodeID: "n1", Leader: "n1", Term: 3}); got != "" {
		t.Error(got)
	}
	c.status.Leader = "n1" // it has not noticed yet
	if got := b.successor(ctx, &raftlog.Status{NodeID: "n1", Leader: "n1", Term: 3}); got != "" {
		t.Error(got)
	}
	c.status.Term = 4
	if b.successor(ctx, &raftlog.Status{NodeID: "n1", Leader: "n1", Term: 3}) != "n1" {
		t.Error("it leads again")
	}
}
