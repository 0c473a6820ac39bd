package broker

import (
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
)

// groupTicks is how many sweeps make up Options.GroupRetention. Counting sweeps, not time, means that neither a clock
// that jumps nor a machine that was paused makes a group look old.
const groupTicks = 32

// expireGroups runs until the broker stops.
func (b *Broker) expireGroups() {
	for {
		select {
		case <-b.lifetime.Done():
			return
		case <-time.After(b.options.GroupRetention / groupTicks):
		}
		c, cancel := b.loops[0].NewCall(Request{Access: LeaderOnly})
		_ = c.sweepGroups() // a follower is refused; any other failure only puts expiry off
		cancel()
	}
}

// sweepGroups deletes the offsets of groups that have not been used, in any partition, for groupTicks sweeps.
func (c *Call) sweepGroups() error {
	all := Partitions(c.Topics()...)
	idle, err := c.ageGroups(all)
	if err != nil || len(idle) == 0 {
		return err
	}
	err = c.walk(all, func(p *engine.Partition) (steps int) {
		for name, age := range p.GroupAges {
			if steps++; age.Unused <= groupTicks {
				delete(idle, name)
			}
		}
		return steps
	})
	if err != nil || len(idle) == 0 {
		return err
	}
	c.broker.options.Logger.Info("deleting the offsets of unused groups", "groups", len(idle))
	return c.writeEach(all, func(l *Loop, p *engine.Partition) (last *record.Batch, _ error) {
		for name, age := range p.GroupAges {
			if !idle[name] || age.Unneeded <= groupTicks {
				continue
			}
			open, err := l.room(aof.NoCommits, commandBytes)
			if err != nil {
				return nil, err
			}
			l.shard.DeleteGroup(open.batch, p, []byte(name))
			last = open.batch
		}
		return last, nil
	})
}

// ageGroups counts one sweep, and returns the groups that are old enough to expire in some partition.
func (c *Call) ageGroups(all []*engine.Partition) (map[string]bool, error) {
	active, idle := map[string]bool{}, map[string]bool{}
	err := c.write(Catalogue, func(l *Loop) (command, error) {
		for _, m := range l.shard.Memberships() {
			active[m.Name()] = true
		}
		return command{}, nil
	})
	if err == nil {
		err = c.OnEachLoop(func(l *Loop) { l.shard.TickGroups() })
	}
	if err != nil {
		return nil, err
	}
	return idle, c.walk(all, func(p *engine.Partition) int {
		// On a quiet partition a live consumer gives no sign, if it holds a stream open or reads from a follower.
		awaited := c.broker.options.Cluster != nil || c.broker.owner(p.Stream()).notifier.feeds[p.Stream()] != nil
		steps := p.KeepGroups(active, awaited)
		for name, age := range p.GroupAges {
			if age.Unneeded > groupTicks {
				idle[name] = true
			}
		}
		return steps
	})
}
