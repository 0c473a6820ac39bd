package api

import "ayder/internal/record"

// On a full disk the log has room left for small commands only. Each write names the shortage from which on it is refused.

// Shortage says what must be refused for lack of space. Each level includes those before it.
type Shortage uint8

// The levels.
const (
	NoShortage   Shortage = iota
	NoData                // messages, values, and whatever else makes the store grow
	NoCommits             // what consumer groups write
	NoKeyDeletes          // deletions and expiries of keys
	NoRoom                // floors, policies and deletions of topics
)

func (s *Server) shortage() Shortage {
	if s.options.Shortage == nil {
		return NoShortage
	}
	return s.options.Shortage()
}

// batch is batchUnless for what makes the store grow.
func (l *loop) batch(size int) (*commit, error) { return l.batchUnless(NoData, size) }

// openData is openBatch for a command that makes the store grow.
func (l *loop) openData(size int) (*record.Batch, error) {
	c, err := l.batch(size)
	if err != nil {
		return nil, err
	}
	return c.batch, nil
}

// spaceUnready says that writes are refused for lack of space, or nothing.
func (s *Server) spaceUnready(st *ClusterStatus) string {
	switch {
	case s.shortage() == NoShortage && s.options.Prepared != nil && !s.options.Prepared():
		return "starting: the log is preparing its first segments"
	case s.shortage() == NoShortage:
		return ""
	case st != nil && !st.DiskFull:
		return "the disks of too many other nodes are full: writes are refused until data is deleted or space is added"
	case st != nil && st.Role != RoleLeader:
		return "the disk is full: this node will fall behind unless data is deleted or space is added"
	}
	return "the disk is full: writes are refused until data is deleted or space is added"
}
