package broker

import (
	"cmp"
	"iter"
	"slices"

	"ayder/engine"
	"ayder/internal/invariant"
	"ayder/internal/record"
)

// Partitions lists the partitions of topics.
func Partitions(topics ...*engine.Topic) (all []*engine.Partition) {
	for _, t := range topics {
		for i := range t.Partitions() {
			all = append(all, t.Partition(i))
		}
	}
	return all
}

// allPartitions yields the partitions of the topics that the token can access.
func (c *Call) allPartitions(yield func(*engine.Partition) bool) {
	for t := range c.Topics {
		for i := range t.Partitions() {
			if !yield(t.Partition(i)) {
				return
			}
		}
	}
}

// inTurns passes partitions to turn in groups of at most walkSteps, each from a single loop. turn returns how many it
// handled, and gets the rest again.
func (b *Broker) inTurns(all iter.Seq[*engine.Partition], turn func(*Loop, []*engine.Partition) (int, error)) error {
	shares := make([][]*engine.Partition, len(b.owners))
	flush := func(i int) error {
		for left := shares[i]; len(left) > 0; {
			n, err := turn(b.loops[i], left)
			if err != nil {
				return err
			}
			left = left[n:]
		}
		shares[i] = shares[i][:0]
		return nil
	}
	for p := range all {
		i := p.Shard()
		if shares[i] = append(shares[i], p); len(shares[i]) == walkSteps {
			if err := flush(i); err != nil {
				return err
			}
		}
	}
	for i := range shares {
		if err := flush(i); err != nil {
			return err
		}
	}
	return nil
}

// visitSome visits as many items as fit into one turn of l, and returns how many. A visit counts as one step, and
// returns how many more it took.
func visitSome[T any](c *Call, l *Loop, items []T, visit func(T) (steps int)) (int, error) {
	n := 0
	err := c.on(l, func(*Loop) {
		for steps := 0; steps < walkSteps && n < len(items); n++ {
			steps += 1 + visit(items[n])
		}
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// Visit calls visit for each partition on the loop that owns it, where all of its state may be read. The calls never
// overlap, and must be short. A loop makes only a few per turn, so a million partitions stall nothing.
func (c *Call) Visit(partitions []*engine.Partition, visit func(*engine.Partition)) error {
	return c.walk(slices.Values(partitions), func(p *engine.Partition) int {
		visit(p)
		return 0
	})
}

// walk is Visit for visits that tell how many further steps they took.
func (c *Call) walk(all iter.Seq[*engine.Partition], visit func(*engine.Partition) (steps int)) error {
	return c.broker.inTurns(all, func(l *Loop, left []*engine.Partition) (int, error) {
		return visitSome(c, l, left, visit)
	})
}

// putFunc writes commands about a partition, on its loop, and must be repeatable. It returns the batch that it used, if
// any, and how many further steps it took.
type putFunc func(*Loop, *engine.Partition) (_ *record.Batch, steps int, _ error)

// writeEach calls put for each partition that still exists, and waits until all commands are committed. After an error
// some partitions may be done.
func (c *Call) writeEach(all iter.Seq[*engine.Partition], put putFunc) error {
	return c.broker.inTurns(all, func(_ *Loop, left []*engine.Partition) (int, error) {
		n := 0
		err := c.write(left[0].Stream(), func(l *Loop) (command, error) {
			cmd, steps := command{repeatable: true}, 0
			for n = 0; n < len(left) && n+steps < walkSteps; n++ {
				if l.engine.Partition(left[n].Stream()) == nil {
					continue
				}
				b, more, err := put(l, left[n])
				if err == ErrStall && n > 0 {
					break
				}
				if err != nil {
					return cmd, err
				}
				cmd.batch, steps = cmp.Or(b, cmd.batch), steps+more
				if invariant.Enabled && n < len(left)/2 {
					// A put that has to wait makes those before it run again, which tests seldom see.
					if b, _, err = put(l, left[n]); err != nil && err != ErrStall {
						return cmd, err
					}
					cmd.batch = cmp.Or(b, cmd.batch)
				}
			}
			return cmd, nil
		})
		if err != nil {
			return 0, err
		}
		return n, nil
	})
}

// PartitionsOf lists a topic's partitions.
func PartitionsOf(t *engine.Topic) []*engine.Partition {
	all := make([]*engine.Partition, t.Partitions())
	for i := range all {
		all[i] = t.Partition(uint32(i))
	}
	return all
}
