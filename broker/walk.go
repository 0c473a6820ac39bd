package broker

import (
	"cmp"

	"ayder/engine"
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

// byLoop sorts partitions by the loop that owns them.
func (b *Broker) byLoop(partitions []*engine.Partition) [][]*engine.Partition {
	shares := make([][]*engine.Partition, len(b.loops))
	for _, p := range partitions {
		shares[p.Shard()] = append(shares[p.Shard()], p)
	}
	return shares
}

// Visit calls visit for each partition on the loop that owns it, where all of its state may be read. The calls come
// loop by loop and never overlap. A loop makes some per turn, so that a million partitions hold up nobody.
func (c *Call) Visit(partitions []*engine.Partition, visit func(*engine.Partition)) error {
	return c.walk(partitions, func(p *engine.Partition) int {
		visit(p)
		return 0
	})
}

// walk is Visit for visits that tell how many further steps they took.
func (c *Call) walk(partitions []*engine.Partition, visit func(*engine.Partition) (steps int)) error {
	for i, left := range c.broker.byLoop(partitions) {
		for len(left) > 0 {
			err := c.on(c.broker.loops[i], func(*Loop) {
				for steps := 0; steps < walkSteps && len(left) > 0; left = left[1:] {
					steps += 1 + visit(left[0])
				}
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// writeEach calls put for each partition that still exists, on its loop, and waits until all commands are committed.
// put returns the batch that it used, if any, and must be repeatable. After an error some partitions may be done.
func (c *Call) writeEach(all []*engine.Partition, put func(*Loop, *engine.Partition) (*record.Batch, error)) error {
	for _, left := range c.broker.byLoop(all) {
		for n := 0; len(left) > 0; left = left[n:] {
			err := c.write(left[0].Stream(), func(l *Loop) (command, error) {
				cmd := command{repeatable: true}
				for n = 0; n < min(len(left), walkSteps); n++ {
					if l.engine.Partition(left[n].Stream()) == nil {
						continue
					}
					b, err := put(l, left[n])
					if err == ErrStall && n > 0 {
						break
					}
					if err != nil {
						return cmd, err
					}
					cmd.batch = cmp.Or(b, cmd.batch)
				}
				return cmd, nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}
