package raftlog

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A leader that was paused hears of its successor by a heartbeat, with writes still coming in. Entries of its own in
// the successor's term would pass for the successor's, and it would never be sent those.
func TestADeposedLeaderStoresNothingInTheNewTerm(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.startAll()
	c.agree(c.write(0, 3))
	old := c.leader()
	next, term := c.besides(old), old.node.raft.CurrentTerm()+100
	beat := &raft.AppendEntriesRequest{Term: term, RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(next.id), Addr: []byte(next.addr),
	}}
	until(t, "the heartbeat is answered", func() bool {
		id, addr := raft.ServerID(old.id), raft.ServerAddress(old.addr)
		return next.node.transport.AppendEntries(id, addr, beat, new(raft.AppendEntriesResponse)) == nil
	})
	_ = old.propose("late", 3) // it fails, unless the node has been elected again
	until(t, "an entry after the heartbeat", func() bool {
		_, last, err := old.node.store.lastEntry()
		return err == nil && last >= term
	})
	for index := old.log.FirstIndex(); index <= old.log.LastIndex(); index++ {
		if h, _, err := old.log.Entry(index, nil); err == nil && h.Term == term {
			t.Errorf("entry %d is of term %d, in which this node was not elected", index, term)
		}
	}
}
