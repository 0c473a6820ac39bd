package raftlog

import (
	"fmt"
	"regexp"
)

// labelBytesMax keeps an id usable as a host name label (RFC 1035 section 2.3.4), because certificates carry it as one.
const labelBytesMax = 63

var hostText = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// IsHostText reports whether text is letters, digits, '-', '_' and '.', and begins with a letter or digit.
func IsHostText(text string) bool { return hostText.MatchString(text) }

// CheckNodeID is the rule for the id of a node that starts, or is added to a cluster.
func CheckNodeID(id string) error {
	if len(id) > labelBytesMax || !IsHostText(id) {
		return fmt.Errorf("node id %q: want 1 to %d letters, digits, '-', '_' or '.', starting with a letter or digit",
			id, labelBytesMax)
	}
	return nil
}
