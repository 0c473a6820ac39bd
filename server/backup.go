package server

import (
	"cmp"
	"math"

	"ayder/aof"
	"ayder/backup"
	"ayder/internal/record"
)

// Contents implements plain.Backup.
func (st *store) Contents() (any, error) { return st.contents() }

func (st *store) contents() (*aof.Contents, error) {
	c, err := st.log.Contents(st.committed())
	if err == nil {
		c.Incomplete = c.Incomplete || st.incomplete
		c.Evicted = st.engine.EvictedMessages()
	}
	return c, err
}

// checkMissing has the log look for a lost front. A cluster node refills that, so only a single node's operator has to
// act. There the state is also compared with the rest of the log, which it cannot be ahead of.
func (st *store) checkMissing() error {
	if err := st.log.CheckFront(st.neededFromFront); err != nil || st.cluster != nil {
		return err
	}
	what := backup.Missing(st.engine, st.log)
	st.incomplete = what != ""
	if st.incomplete || st.log.Incomplete() {
		st.o.Logger.Error("messages are missing from the log; stop the server and run ayder repair",
			"first", cmp.Or(what, "the oldest segments"))
	}
	return nil
}

// neededFromFront is what the state needs from before the log's first segment.
func (st *store) neededFromFront() map[record.Stream]aof.Range {
	first := func(s record.Stream) uint64 {
		if held, ok := st.log.Stream(s); ok {
			return held.First
		}
		return math.MaxUint64
	}
	needed := make(map[record.Stream]aof.Range)
	for s, r := range st.engine.NeededBefore(st.log.Begin(), first) {
		needed[s] = aof.Range(r)
	}
	return needed
}

// ReadPiece implements plain.Backup.
func (st *store) ReadPiece(name, id string, p []byte, off int64) (int, error) {
	limit := st.log.Durable()
	if committed := st.committed(); committed != nil {
		limit = committed()
	}
	return st.log.ReadPiece(name, id, p, off, limit)
}

// committed returns a function that gives the committed part of the durable log, or nil if all of it is committed.
func (st *store) committed() func() uint64 {
	cl := st.cluster
	if cl == nil {
		return nil
	}
	reached := uint64(0)
	if relied := st.log.ReliesOn(); relied > cl.recovery.Committed() { // raft's own entries do not move that
		reached = min(relied, cl.Status().AppliedIndex)
	}
	return func() uint64 { return max(reached, cl.recovery.Committed()) }
}
