package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/raftlog/internal/transport"
)

// Cluster errors. For storage failures the package returns aof's errors: ErrBusy, ErrNoSpace, ErrFailed and so on.
var (
	// ErrNotLeader: this node does not lead, or not yet; nothing was proposed.
	ErrNotLeader = raft.ErrNotLeader
	// ErrLeadershipLost: proposed, but this node stopped leading before it learned the outcome.
	ErrLeadershipLost = errors.New("leadership was lost before the commit was confirmed")
	// ErrNotProposed is the ErrLeadershipLost of a batch that reached no log, and never will. Neither did a later one
	// of its term.
	ErrNotProposed = fmt.Errorf("%w: nothing was proposed", ErrLeadershipLost)
	// ErrUnknownNode: no member has that id.
	ErrUnknownNode = errors.New("no such member")
	// ErrConflict: the change does not fit the members that there are.
	ErrConflict = errors.New("conflict")
	// ErrNotCurrent: the member is too far behind for what was asked.
	ErrNotCurrent = errors.New("the member is not up to date")
	// ErrStopped: the node is shutting down.
	ErrStopped = transport.ErrStopped
)

// isNotFound reports that the log has no such entry.
func isNotFound(err error) bool { return errors.Is(err, aof.ErrNotFound) }
