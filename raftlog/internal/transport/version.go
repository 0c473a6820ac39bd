package transport

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// The version of the protocol between nodes. A minor version only adds to the one before, so a cluster is upgraded by
// restarting its nodes one at a time. docs/FORMAT.md says what each has added.
const (
	VersionMajor = 1
	VersionMinor = 14
	Version      = VersionMajor<<16 | VersionMinor
)

// A node runs only beside the last release. These change with every release.
const (
	OldestMinor   = 13
	OldestRelease = "0.8.0"
)

// Require refuses a node that speaks less than a minor version, which that release has.
func (h *Hello) Require(minor uint32, release string) error {
	if h.Minor() >= minor {
		return nil
	}
	return tooOld(fmt.Sprintf("node %q speaks protocol %d.%d, but needs at least %d.%d: install Ayder %s on it first",
		h.NodeID, h.Version>>16, h.Minor(), VersionMajor, minor, release))
}

type tooOld string

func (e tooOld) Error() string { return string(e) }

// noteVersion remembers whether an attempt to dial a node has found it too old.
func (t *Transport) noteVersion(id raft.ServerID, dialErr error) {
	why, _ := errors.AsType[tooOld](dialErr)
	t.tooOld.Store(id, why)
}

// TooOld says why the last attempt to dial a node has found it too old, or is empty.
func (t *Transport) TooOld(id raft.ServerID) string {
	stored, _ := t.tooOld.Load(id)
	why, _ := stored.(tooOld)
	return string(why)
}
