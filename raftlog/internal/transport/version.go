package transport

import "fmt"

// The version of the protocol between nodes. A minor version only adds to the one before, so a cluster is upgraded by
// restarting its nodes one at a time. docs/FORMAT.md says what each has added.
const (
	VersionMajor = 1
	VersionMinor = 13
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
	return fmt.Errorf("node %q speaks protocol %d.%d, but needs at least %d.%d: install Ayder %s on it first",
		h.NodeID, h.Version>>16, h.Minor(), VersionMajor, minor, release)
}
