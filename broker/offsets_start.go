package broker

import (
	"errors"

	"ayder/broker/problem"
	"ayder/engine"
)

// StartGroup is ResetGroup for a group that is new to the topic: it has no offset in any partition, and no member that
// reads it. Otherwise it does nothing. So a partition that is added later is read from its beginning, and so is a topic
// that does not exist yet. The topics of a pattern count as one, so the same holds for one that is created between two
// runs of the group.
//
// Calls for one group take turns, so none returns while another has set only some partitions. If a leader fails at such
// a moment, the rest are read from their beginning, which loses nothing.
func (c *Call) StartGroup(to Reset) error {
	done := make(chan struct{})
	defer close(done)
	for {
		other, busy := c.broker.starting.LoadOrStore(to.Group, done)
		if !busy {
			break
		}
		c.YieldTurn(func() { // the other call needs one to finish
			select {
			case <-other.(chan struct{}):
			case <-c.Cancelled():
			}
		})
		if c.ctx.Err() != nil {
			return errCancelled
		}
	}
	defer c.broker.starting.Delete(to.Group)
	err := c.startGroup(&to)
	if errors.Is(err, problem.UnknownTopic) || errors.Is(err, problem.GroupActive) {
		return nil
	}
	return err
}

func (c *Call) startGroup(to *Reset) error {
	partitions, err := find(c, func() ([]*engine.Partition, error) {
		if to.Pattern != nil {
			return c.broker.matchingPartitions(to.Pattern), nil
		}
		return to.partitions(c.broker)
	})
	if err != nil {
		return err
	}
	name, known := []byte(to.Group), false
	err = c.Visit(partitions, func(p *engine.Partition) { known = known || p.HasGroup(name) })
	if err != nil || known {
		return err
	}
	if to.Pattern != nil {
		partitions = c.broker.predatingGroup(to.Group, partitions)
	}
	_, err = c.reset(to, partitions)
	return err
}
