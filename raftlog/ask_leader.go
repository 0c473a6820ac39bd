package raftlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"strings"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

// LeaderTask is a write that a node needs of the leader in order to erase its own files. It is pulled like a file of
// that name, which holds an index of 8 bytes.
type LeaderTask string

// The tasks.
const (
	Purge LeaderTask = "purge"
	Pad   LeaderTask = "pad"
)

// With adds an argument, unless that is "".
func (t LeaderTask) With(argument string) LeaderTask {
	return LeaderTask(strings.TrimSuffix(string(t)+" "+argument, " "))
}

// Cut undoes With.
func (t LeaderTask) Cut() (_ LeaderTask, argument string) {
	name, argument, _ := strings.Cut(string(t), " ")
	return LeaderTask(name), argument
}

// withLeaderTasks serves them besides files, to members.
func (n *Node) withLeaderTasks(files bulkOpener) bulkOpener {
	return func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
		task, _ := LeaderTask(name).Cut()
		if (task != Purge && task != Pad) || n.o.RunLeaderTask == nil {
			return files(peer, name, offset)
		}
		if !n.Leading() || !n.members.has(raft.ServerID(peer.NodeID)) {
			return nil, 0, ErrNotLeader
		}
		index, err := n.o.RunLeaderTask(LeaderTask(name))
		if err != nil {
			return nil, 0, err
		}
		return io.NopCloser(bytes.NewReader(binary.LittleEndian.AppendUint64(nil, index))), 8, nil
	}
}

// AskLeader has the leader's Options.RunLeaderTask run, on this node or another, and returns its index.
func (n *Node) AskLeader(ctx context.Context, task LeaderTask) (index uint64, err error) {
	if n.Leading() {
		return n.o.RunLeaderTask(task)
	}
	addr, id := n.raft.LeaderWithID()
	if id == "" || string(id) == n.o.NodeID {
		return 0, ErrNotLeader
	}
	in, _, err := n.transport.Pull(ctx, id, string(addr), string(task), 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = in.Close() }() // it was read, not written
	err = binary.Read(in, binary.LittleEndian, &index)
	return index, err
}
