package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"ayder/aof"
	"ayder/broker"
	"ayder/internal/congestion"
	"ayder/netpoll"
	"ayder/raftlog"
	"ayder/server/config"
)

// A cluster node has the same engine and log, with Raft between the loops and the log. It starts the log, then raft,
// then the loops; committed frames wait for the loops. To stop, it transfers leadership, closes the clients, stops
// raft, writes a last checkpoint (which needs the loops), and then stops the loops and the log.

// cluster is this node's part in its cluster. It implements broker.Cluster and maintenance.Cluster.
type cluster struct {
	*raftlog.Node // set by start
	o             *Options
	recovery      *raftlog.Recovery  // what of the log is known to be committed
	window        *congestion.Window // of its entries, which the broker needs before the node exists
	tls           *raftlog.TLS       // nil: plain TCP between the nodes

	relayed    func(request []byte) ([]byte, error) // serves forwarded Kafka requests; nil without a Kafka listener
	issuerKeys func() []byte

	broker *broker.Broker
	mu     sync.Mutex // orders the calls of the broker, which come from two goroutines
}

// start starts Raft over the store's open log; b receives what is committed. The backend is the loops'.
func (cl *cluster) start(st *store, b *broker.Broker, backend string) error {
	c, h := &cl.o.Config, cl.o.Config.HA
	cl.broker = b
	listener, dial, err := cl.peerNetwork(h)
	if err != nil {
		return err
	}
	var peers []raftlog.Peer
	for _, n := range h.Nodes {
		p := raftlog.Peer{
			ID: n.ID, RaftAddr: n.RaftAddr(), HTTPAddr: n.HTTPAddr(), HTTPSAddr: n.HTTPSAddr(), Priority: n.Priority,
		}
		if n.ID == h.NodeID {
			p.KafkaAddr, p.KafkaTLSAddr = c.Kafka.Advertise, c.KafkaTLS.Advertise
			p.KafkaInternalAddr, p.KafkaRack = c.KafkaInternal.Advertise, c.KafkaRack
		}
		peers = append(peers, p)
	}
	cl.Node, err = raftlog.Start(raftlog.Options{
		Log: st.log, FS: cl.o.FS, Dir: c.DataDir, NodeID: h.NodeID, Peers: peers, Recovery: cl.recovery,
		Bootstrap: h.BootstrapLeader, FoundingBatch: b.FoundingBatch, Listener: listener, Dial: dial,
		Ring:      backend == netpoll.BackendUring && cl.o.FS == aof.OS(),
		Heartbeat: c.RaftHeartbeat, Election: c.RaftElection, Lease: c.RaftLease, CommitTimeout: c.RaftCommitTimeout,
		PriorityHold: c.RaftPriorityHold, SerialSync: c.RaftLeaderSync == "serial", Window: cl.window,
		Apply: cl.apply, Leading: cl.leading, Fatal: cl.o.Fatal, Restart: cl.o.Restart,
		LeaderChanged: b.LeaderChanged, HandingOver: b.SubmitOpen, ReadersWait: b.ReadersWait,
		UnusedGroups: b.UnusedGroups, Relayed: cl.relayed, Logger: cl.o.Logger, Slow: st.slow,
		Memory: c.Budget(), MemoryFull: st.memory.full, HolesFrom: st.engine.HolesFrom,
		KeyBytes:      uint64(st.engine.Config().IdemBytesMax),
		OnKeyBytes:    func(bytes uint64) { st.engine.LimitIdempotencyKeyBytes(int64(bytes)) },
		CheckpointAt:  st.Checkpoint,
		RunLeaderTask: st.maintenance.LeaderTasks(b), Cleared: st.maintenance.Cleared,
		OfferFailed: st.maintenance.OfferFailed, IssuerKeys: cl.issuerKeys, ReadTierFile: st.readTierFile,
		ExtraTimeout: cl.o.RaftExtraTimeout, ClockSkew: cl.o.ClockSkew,
		Version: cl.o.raftVersion(), Release: cl.o.Version,
		LoggedVersion: b.ClusterVersion, RaiseVersion: b.RaiseVersion,
	})
	return err
}

func (cl *cluster) unusedElsewhere(ctx context.Context, groups []string) ([]string, error) {
	return cl.UnusedElsewhere(ctx, groups)
}

// peerNetwork is how nodes reach each other: TCP, or TLS where it is configured.
func (cl *cluster) peerNetwork(h *config.HA) (net.Listener, func(context.Context, string) (net.Conn, error), error) {
	listener, err := cl.o.Peers.Listen(h.RaftListen())
	if err != nil {
		return nil, nil, fmt.Errorf("listen for the other nodes: %w", err)
	}
	plain := cl.o.Peers.Dial
	if h.TLS == nil {
		return listener, plain, nil
	}
	if cl.tls, err = raftlog.LoadTLS(cl.o.files(), h.TLS.CA, h.TLS.Cert, h.TLS.Key, h.NodeID); err != nil {
		return nil, nil, errors.Join(err, listener.Close())
	}
	return tls.NewListener(listener, cl.tls.Server()), func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := plain(ctx, addr)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, cl.tls.Client()), nil
	}, nil
}

// apply gives committed frames to the loops.
func (cl *cluster) apply(frames []raftlog.Committed) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.broker.ApplyCommitted(frames)
}

// leading tells the loops that this node has gained or lost leadership.
func (cl *cluster) leading(won bool) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if won {
		cl.broker.BeginTerm()
	} else {
		cl.broker.EndTerm()
	}
}

// transferLeadership makes another node the leader, if this one is.
func (cl *cluster) transferLeadership(timeout time.Duration) {
	if !cl.Leading() {
		return
	}
	if err := within(timeout, func(ctx context.Context) error { return cl.Transfer(ctx, "") }); err != nil {
		cl.o.Logger.Warn("leadership transfer failed; the other nodes will elect a leader", "error", err)
	}
}

// stop ends Raft. The requests that wait for it are answered on the way.
func (cl *cluster) stop(timeout time.Duration) {
	if err := within(timeout, cl.Shutdown); err != nil {
		cl.o.Logger.Warn("raft did not stop cleanly", "error", err)
	}
}
