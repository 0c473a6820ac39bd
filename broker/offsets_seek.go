package broker

import (
	"slices"

	"ayder/engine"
	"ayder/internal/record"
)

// OffsetsAt returns, for each partition, the offset of the first message at or after timeMs, or the end if there is
// none.
func (c *Call) OffsetsAt(partitions []*engine.Partition, timeMs uint64) (map[*engine.Partition]uint64, error) {
	offsets := map[*engine.Partition]uint64{}
	seek := func(r Reader) (err error) {
		for _, p := range partitions {
			if offsets[p], err = SeekTime(r, p.Stream(), p.Floor(), p.Next(), timeMs); err != nil {
				return ReadProblem(err)
			}
		}
		return nil
	}
	evicted := func(p *engine.Partition) bool { return p.Floor() < p.FirstLocal() }
	if !slices.ContainsFunc(partitions, evicted) {
		return offsets, c.Offload(seek)
	}
	var err error
	c.YieldTurn(func() { err = c.Offload(seek) }) // Other calls of its lane must not wait for the tier store.
	return offsets, err
}

// resetTargets returns the offset that a reset requests in each partition. It may be out of range.
func (c *Call) resetTargets(to *Reset, partitions []*engine.Partition) (map[*engine.Partition]uint64, error) {
	if to.TimeMs != nil {
		return c.OffsetsAt(partitions, *to.TimeMs)
	}
	offsets := map[*engine.Partition]uint64{}
	for _, p := range partitions {
		offsets[p] = to.Offset
	}
	return offsets, nil
}

// PreviewReset returns the offsets that ResetGroup would set, and changes nothing. The group may have members.
func (c *Call) PreviewReset(to Reset) (map[record.Stream]uint64, error) {
	partitions, err := find(c, func() ([]*engine.Partition, error) { return to.partitions(c.broker) })
	if err != nil {
		return nil, err
	}
	wanted, err := c.resetTargets(&to, partitions)
	if err != nil {
		return nil, err
	}
	offsets := map[record.Stream]uint64{}
	for p, offset := range wanted {
		s := p.Stats()
		switch {
		case to.Exact && offset < s.Floor:
			return nil, offsetError(engine.ErrOffsetBelow, p)
		case to.Exact && offset > s.Next:
			return nil, offsetError(engine.ErrOffsetAbove, p)
		}
		offsets[p.Stream()] = min(max(offset, s.Floor), s.Next)
	}
	return offsets, nil
}
