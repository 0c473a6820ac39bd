package broker

import (
	"maps"

	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// SetOffsets commits a group's offsets and, unlike CommitOffset, also moves them backward. An offset that would move
// back below the floor becomes the floor. It returns the partitions whose offsets were refused. After an error, some
// offsets may have been set.
func (c *Call) SetOffsets(group []byte, offsets map[*engine.Partition]uint64) (map[*engine.Partition]error, error) {
	refused := map[*engine.Partition]error{}
	return refused, c.writeEach(maps.Keys(offsets), func(l *Loop, p *engine.Partition) (*record.Batch, int, error) {
		err := c.setOffset(l, p, group, offsets[p])
		e, ok := err.(*problem.Error)
		if ok && (e.FromState || e.Is(problem.LimitReached) || e.Is(problem.MemoryFull)) {
			refused[p], err = err, nil
		}
		return l.LastBatch(), 0, err
	})
}

func (c *Call) setOffset(l *Loop, p *engine.Partition, group []byte, offset uint64) error {
	if committed, _ := p.Committed(group); offset >= committed {
		_, err := l.CommitOffset(&c.Request, p, group, offset)
		return err
	}
	open, err := l.batches.room(aof.NoCommits, commandBytes)
	if err != nil {
		return err
	}
	return offsetError(l.shard.Offsets().Reset(open.batch, p, group, max(offset, p.Floor())), p)
}
