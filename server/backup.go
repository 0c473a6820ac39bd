package server

import (
	"ayder/aof"
	"ayder/backup"
	"ayder/engine"
	"ayder/internal/record"
)

// Contents implements plain.Backup.
func (st *store) Contents() (any, error) { return st.contents() }

func (st *store) contents() (*aof.Contents, error) {
	c, err := st.log.Contents(st.committed())
	if err == nil {
		c.Incomplete = st.incomplete
	}
	return c, err
}

// findLostFronts notes the partitions whose oldest messages were in a file that is lost. Compaction must not be taken
// to explain that, even if it is turned on later.
func (st *store) findLostFronts() {
	st.lostBelow = map[record.Stream]uint64{}
	begin := st.log.Begin()
	for p := range engine.SealedPartitions(st.engine.AllTopics()) {
		s := p.Stream()
		if begin <= st.engine.TopicByID(s.Topic).Created() {
			continue
		}
		held := st.log.OffsetRange(s)
		if held.Next == 0 {
			held.First = p.Next()
		}
		if st.engine.SkipGaps(s, p.Floor()) < held.First {
			st.lostBelow[s] = held.First
		}
	}
}

// keepFrom is aof.Options.KeepFrom.
func (st *store) keepFrom() (index uint64, lost bool) {
	for s, below := range st.lostBelow {
		floor, _ := st.engine.FloorOf(s)
		lost = lost || (st.engine.MayHaveHoles(s) && floor < below)
	}
	return st.engine.HolesFrom(), lost
}

// noteMissing logs a message if the log that was just opened lacks its oldest messages.
func (st *store) noteMissing() {
	what := backup.Missing(st.engine, st.log)
	if st.incomplete = what != ""; !st.incomplete {
		return
	}
	if st.cluster != nil {
		st.o.Logger.Warn("messages are missing, unless entries yet to be applied delete them; see ayder check",
			"first", what)
		return
	}
	st.o.Logger.Error("messages are missing from the log; stop the server and run ayder repair", "first", what)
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
	if st.cluster == nil {
		return nil
	}
	return st.cluster.Applied
}
