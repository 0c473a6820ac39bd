package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"ayder/broker"
	"ayder/cmd/ayder/internal/config"
	"ayder/raftlog"
)

// A cluster node has the same engine and log, with Raft between the loops and the log. It starts the log, then raft,
// then the loops; committed frames wait for the loops. To stop, it transfers leadership, closes the clients, stops
// raft, writes a last checkpoint (which needs the loops), and then stops the loops and the log.

// cluster is this node's part in its cluster. It implements broker.Cluster.
type cluster struct {
	*raftlog.Node // set by startNode
	logger        *slog.Logger
	flushLog      func()       // before the process ends or starts over
	tls           *raftlog.TLS // nil: plain TCP between the nodes

	broker *broker.Broker
	mu     sync.Mutex // what is told to it comes one after the other
}

// startNode starts raft over the open log; b receives what is committed.
func (st *store) startNode(c *config.Config, b *broker.Broker, flushLog func()) error {
	h, cl := c.HA, st.cluster
	cl.broker, cl.flushLog = b, flushLog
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
			p.KafkaAddr, p.KafkaTLSAddr = c.KafkaAdvertise, c.KafkaTLSAdvertise
		}
		peers = append(peers, p)
	}
	cl.Node, err = raftlog.Start(raftlog.Options{
		Log: st.log, Dir: c.DataDir, NodeID: h.NodeID, Peers: peers, Recovery: st.replay, Bootstrap: h.BootstrapLeader,
		Listener: listener, Dial: dial,
		Heartbeat: c.RaftHeartbeat, Election: c.RaftElection, Lease: c.RaftLease, CommitTimeout: c.RaftCommitTimeout,
		PriorityHold: c.RaftPriorityHold, SerialSync: c.RaftLeaderSync == "serial",
		Apply: cl.apply, Leading: cl.leading, Fatal: cl.fatal, Checkpoint: st.markSealed, Restart: cl.restart,
		UnusedGroups: b.UnusedGroups, Logger: cl.logger,
	})
	return err
}

func (cl *cluster) unusedElsewhere(ctx context.Context, groups []string) ([]string, error) {
	return cl.UnusedElsewhere(ctx, groups)
}

// peerNetwork is how nodes reach each other: TCP, or TLS where it is configured.
func (cl *cluster) peerNetwork(h *config.HA) (net.Listener, func(context.Context, string) (net.Conn, error), error) {
	listener, err := net.Listen("tcp", h.RaftListen())
	if err != nil {
		return nil, nil, fmt.Errorf("listen for the other nodes: %w", err)
	}
	plain := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	if h.TLS == nil {
		return listener, plain, nil
	}
	if cl.tls, err = raftlog.LoadTLS(h.TLS.CA, h.TLS.Cert, h.TLS.Key, h.NodeID); err != nil {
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

// fatal exits the process. A node whose disk has failed must not remain an active member, and another one takes over
// immediately.
func (cl *cluster) fatal(err error) {
	cl.logger.Error("fatal cluster error, shutting down", "error", err)
	cl.flushLog()
	os.Exit(1)
}

// restart starts the program over in its process.
func (cl *cluster) restart() error {
	path, err := os.Executable()
	if err != nil {
		return fmt.Errorf("restart the node: %w", err)
	}
	cl.flushLog()
	if stopping.Load() { // the new program would not know, and go on serving
		return errors.New("restart the node: the server is stopping")
	}
	signal.Ignore(syscall.SIGHUP) // unlike a handler, this lasts until the new program has its own
	defer signal.Notify(hangups, syscall.SIGHUP)
	return fmt.Errorf("restart the node: %w", syscall.Exec(path, os.Args, os.Environ()))
}

// handOver makes another node the leader, if this one is.
func (cl *cluster) handOver(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if cl.Leading() {
		if err := cl.Transfer(ctx, ""); err != nil {
			cl.logger.Warn("leadership transfer failed; the other nodes will elect a leader", "error", err)
		}
	}
}

// stop ends raft; what is parked is answered on the way.
func (cl *cluster) stop(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := cl.Shutdown(ctx); err != nil {
		cl.logger.Warn("raft did not stop cleanly", "error", err)
	}
}
