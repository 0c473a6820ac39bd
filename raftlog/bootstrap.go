package raftlog

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
)

// bootstrapper decides whether a starting node creates a new cluster, and creates it. It runs before raft and the
// transport exist.
type bootstrapper struct {
	o      *Options
	stable *stable
	store  *store
	thread *aof.Thread
	hello  func() transport.Hello
}

// bootstrap writes the first configuration of a cluster, once.
func (b *bootstrapper) bootstrap(fresh bool) error {
	o := b.o
	s := b.stable.get()
	if s.Cluster != "" {
		return nil
	}
	founds := o.Bootstrap
	if fresh && founds {
		if err := b.probePeers(); err != nil {
			o.Logger.Warn("not bootstrapping: a cluster already exists; to join it, "+
				"remove this node there and add it again", "node", o.NodeID, "error", err)
			founds = false
		}
	}
	if !founds {
		if fresh && o.Log.LastIndex() > 0 {
			return fmt.Errorf("raftlog: %s holds a single-node log; set AYDER_HA_BOOTSTRAP_LEADER=1 to make it the "+
				"first node of a cluster, or empty it to join an existing one", o.Dir)
		}
		return b.stable.change(func(*state) {})
	}
	if !fresh {
		return nil // it has joined, and waits to hear from a leader
	}
	var c raft.Configuration
	for _, p := range o.Peers {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.RaftAddr)})
	}
	index, term, err := b.store.lastEntry()
	if err != nil {
		return err
	}
	// The log that a cluster is founded on counts as committed. Where its first entries are gone, the others need its
	// files before they can commit anything.
	if err := o.Recovery.CommittedUpTo(o.Log, index); err != nil {
		return err
	}
	term = max(term, 1)
	entries := b.foundingCommands(index+1, term)
	entry := &raft.Log{
		Index: index + 1 + uint64(len(entries)), Term: term, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(c),
	}
	if err := b.store.StoreLogs(append(entries, entry)); err != nil {
		return err
	}
	if !b.thread.WaitDurable(entry.Index) {
		return fmt.Errorf("raftlog: the first configuration was not written: %w", o.Log.Err())
	}
	o.Logger.Info("cluster founded", "node", o.NodeID, "index", entry.Index, "members", len(o.Peers))
	return b.stable.change(func(s *state) {
		s.Cluster = randomID()
		s.Term = term
		s.Founding = true
		s.FoundedEmpty = index == 0
		s.Configurations = nil // the entry is in the log, after what is applied
	})
}

// foundingCommands returns the entry of Options.FoundingBatch, if there is one.
func (b *bootstrapper) foundingCommands(index, term uint64) []*raft.Log {
	if b.o.FoundingBatch == nil {
		return nil
	}
	batch := b.o.FoundingBatch()
	if batch == nil {
		return nil
	}
	frame := batch.Seal(record.Header{Index: index, Term: term}, 0)
	return []*raft.Log{{Index: index, Term: term, Type: raft.LogCommand, Data: frame}}
}

// probePeers asks the nodes of the configuration, before this one founds their cluster, whether they belong to one. An
// error: one does.
func (b *bootstrapper) probePeers() error {
	var asked sync.WaitGroup
	answers := make([]error, len(b.o.Peers))
	for i, p := range b.o.Peers {
		if p.ID != b.o.NodeID {
			asked.Go(func() { answers[i] = b.probePeer(p.RaftAddr) })
		}
	}
	asked.Wait()
	return errors.Join(answers...)
}

func (b *bootstrapper) probePeer(addr string) error {
	own := b.hello()
	own.Founding = true // and in no cluster yet: nobody is to remember this directory, which may be given up
	peer, err := probe(b.o, addr, own)
	switch {
	case errors.Is(err, transport.ErrRefused):
		return err
	case err == nil && peer.Cluster != [16]byte{}:
		return fmt.Errorf("node %q belongs to a cluster", peer.NodeID)
	}
	return nil
}

// probe returns the hello of the node at an address.
func probe(o *Options, addr string, own transport.Hello) (transport.Hello, error) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	conn, err := o.Dial(ctx, addr)
	if err != nil {
		return transport.Hello{}, err
	}
	return transport.Probe(ctx, conn, own)
}
