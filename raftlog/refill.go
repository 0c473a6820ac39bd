package raftlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/backoff"
	"ayder/raftlog/internal/transport"
)

// Refilling replaces damaged segments while the node runs, with committed frames from any member that has them
// (aof/refill.go). It needs no leader and no majority, because committed entries are the same everywhere.
//
// The node votes and stands for election as always. An election compares the ends of logs, and this one ends where it
// did. A leader needs only the state, which it has; what it cannot read, it refills like any node.
//
// An excerpt is pulled like a file, by the name excerptName.
//
//	| last index 8 | reduced as of 8 | frames
//
// "Reduced as of" is 0 for frames as they were written. Otherwise the sender has reclaimed space there, and what is
// missing is dead once that index has been applied.

const (
	excerptName      = "frames-%d-%d"
	excerptHeadBytes = 16
)

// refilling runs on a goroutine of its own.
type refilling struct {
	node  *Node
	stuck atomic.Bool // the last attempt has left damage
}

// run refills what is damaged, whenever there is something new, and ever more rarely while there is no copy of it.
func (r *refilling) run() {
	n := r.node
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { <-n.stop; cancel() }()
	checkpointed := uint64(0)
	pauses := backoff.Exponential{Min: refillPauseMin, Max: refillPauseMax}
	for {
		var retry <-chan time.Time
		err := r.refillAll(ctx)
		r.stuck.Store(err != nil)
		if err == nil {
			pauses.Reset()
		} else if ctx.Err() == nil {
			n.o.Logger.Warn("a damaged segment cannot be refilled yet", "node", n.o.NodeID, "error", err)
			if aof.NoSpace(err) {
				n.healing.emptyQuarantine()
			}
			// Neither a start nor a follower that takes files should have to replay what is damaged.
			if checkpointed <= n.o.Log.DamagedUpTo() {
				checkpointed = n.appliedOf(n.knownCommitted())
				_ = r.checkpoint() // it fails only if the node stops
			}
			retry = time.After(pauses.Next())
		}
		select {
		case <-n.stop:
			return
		case <-n.o.Recovery.damageSeen:
		case <-retry:
		}
	}
}

// refillAll tries each damaged segment once.
func (r *refilling) refillAll(ctx context.Context) (err error) {
	log := r.node.o.Log
	for _, first := range log.Damaged() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err = errors.Join(err, log.Refill(first, r.sources(ctx), r.checkpoint))
	}
	return err
}

// sources are the other members, the leader last because it has more to do. One that cannot be reached is not asked
// again for the same segment.
func (r *refilling) sources(ctx context.Context) (all []aof.Source) {
	n := r.node
	_, leader := n.raft.LeaderWithID()
	for _, s := range n.members.all() {
		if string(s.ID) == n.o.NodeID {
			continue
		}
		var down error
		if added := n.staleBelow(s.ID, 0); added > 0 {
			_, down = r.pull(ctx, s, added, added) // it has that frame only once its log is replaced
		}
		source := func(from, to uint64) (*aof.Excerpt, error) {
			if down != nil {
				return nil, down
			}
			x, err := r.pull(ctx, s, from, to)
			if err != nil && !transport.Declined(err) {
				down = err
			}
			return x, err
		}
		if s.ID == leader {
			all = append(all, source)
		} else {
			all = slices.Insert(all, 0, source)
		}
	}
	return all
}

// pull is an aof.Source.
func (r *refilling) pull(ctx context.Context, s raft.Server, from, to uint64) (*aof.Excerpt, error) {
	n := r.node
	if to = min(to, n.knownCommitted()); from > to {
		return nil, fmt.Errorf("index %d is not known to be committed", from)
	}
	in, size, err := n.transport.Pull(ctx, s.ID, string(s.Address), fmt.Sprintf(excerptName, from, to), 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }() // it was read, not written
	if size < excerptHeadBytes || size > excerptBytesMax {
		return nil, fmt.Errorf("%s sends an excerpt of %d bytes", s.ID, size)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, fmt.Errorf("excerpt from %s: %w", s.ID, err)
	}
	last, asOf := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
	if !r.await(func() bool { return n.appliedOf(n.knownCommitted()) >= asOf }) {
		return nil, fmt.Errorf("%s has reclaimed data that is needed here until index %d is applied", s.ID, asOf)
	}
	return &aof.Excerpt{Last: last, Reduced: asOf > 0, Frames: b[excerptHeadBytes:]}, nil
}

// checkpoint has the program make one of all that is applied. That may take longer than this node runs.
func (r *refilling) checkpoint() error {
	n := r.node
	if n.o.CheckpointAt == nil {
		return nil
	}
	var done atomic.Bool
	go func() {
		n.o.CheckpointAt(n.appliedOf(n.knownCommitted()))
		done.Store(true)
	}()
	for !done.Load() {
		if !n.sleep(appliedPoll) {
			return ErrStopped
		}
	}
	return nil
}

// await gives a node that lags a little the time to catch up.
func (r *refilling) await(ok func() bool) bool {
	for end := time.Now().Add(rpcTimeout); !ok(); {
		if time.Now().After(end) || !r.node.sleep(appliedPoll) {
			return false
		}
	}
	return true
}

// knownCommitted is the highest index that this node knows to be committed, with or without a leader.
func (n *Node) knownCommitted() uint64 { return max(n.Applied(), n.commitIndex()) }

// withExcerpts serves excerpts besides files.
func (r *refilling) withExcerpts(files bulkOpener) bulkOpener {
	n := r.node
	return func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
		var from, to uint64
		if _, err := fmt.Sscanf(name, excerptName, &from, &to); err != nil || offset != 0 {
			return files(peer, name, offset)
		}
		x, err := n.o.Log.Excerpt(from, min(to, n.knownCommitted()))
		if err != nil {
			return nil, 0, err
		}
		asOf := uint64(0)
		if x.Reduced {
			asOf = max(n.knownCommitted(), n.o.Log.ReliesOn())
		}
		head := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, x.Last), asOf)
		body := io.MultiReader(bytes.NewReader(head), bytes.NewReader(x.Frames))
		return io.NopCloser(body), int64(len(head) + len(x.Frames)), nil
	}
}
