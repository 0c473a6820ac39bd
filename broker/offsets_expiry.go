package broker

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// groupTicks is how many sweeps make up Options.GroupRetention. Counting sweeps, not time, means that neither a clock
// jump nor a paused machine makes a group look old.
const groupTicks = 32

// groupAges counts the sweeps since each group with offsets was last used on this node. Reads are not logged, so every
// node keeps its own count, from its start, and a group expires only when all of them find it unused.
type groupAges struct {
	byName  atomic.Pointer[map[string]*atomic.Uint32] // replaced by each sweep, never changed
	members []raftlog.MemberStatus                    // of the cluster, at the last sweep
}

func (g *groupAges) all() map[string]*atomic.Uint32 {
	if m := g.byName.Load(); m != nil {
		return *m
	}
	return nil
}

func (g *groupAges) reset() {
	for _, age := range g.all() {
		age.Store(0)
	}
}

// UseGroup postpones the expiry of all of a group's offsets. A front end calls it for every read on behalf of a group.
func (b *Broker) UseGroup(name []byte) {
	if age := b.groups.all()[string(name)]; age != nil && age.Load() != 0 { // loops share it: write seldom
		age.Store(0)
	}
}

// UnusedGroups are those that nobody has used on this node for Options.GroupRetention.
func (b *Broker) UnusedGroups() (names []string) {
	for name, age := range b.groups.all() {
		if age.Load() > groupTicks {
			names = append(names, name)
		}
	}
	return names
}

func (b *Broker) expireGroups(time.Time) {
	if err := b.SweepGroups(); err != nil && b.lifetime.Err() == nil {
		b.options.Logger.Info("cannot delete the offsets of unused groups yet", "reason", err)
	}
}

// SweepGroups makes all groups one tick older and, on the leader, deletes the offsets of those that have expired.
// The broker calls it by itself unless Options.GroupRetention is 0. Calls must not overlap.
func (b *Broker) SweepGroups() error {
	c, cancel := b.OwnCall()
	defer cancel()
	if err := c.ageGroups(); err != nil {
		return err
	}
	names, err := b.expiredGroups()
	if err != nil || len(names) == 0 {
		return err
	}
	b.options.Logger.Info("deleting the offsets of unused groups", "groups", len(names))
	expired := map[string]*atomic.Uint32{}
	for _, name := range names {
		expired[name] = b.groups.all()[name]
	}
	for name, age := range expired {
		unused := func(*engine.Pattern, bool) bool { return age != nil && age.Load() > groupTicks }
		if _, err := c.forgetPatterns(name, unused); err != nil {
			return err
		}
	}
	return c.writeEach(c.allPartitions, func(l *Loop, p *engine.Partition) (last *record.Batch, steps int, err error) {
		expire := func(name string, _ uint64) {
			steps++
			if age := expired[name]; err != nil || age == nil || age.Load() <= groupTicks { // it may be back by now
				return
			}
			var open *pendingBatch
			if open, err = l.batches.batchFor(aof.NoCommits, commandBytes); err == nil {
				l.shard.Offsets().Delete(open.batch, p, []byte(name))
				last, open.expires = open.batch, true
			}
		}
		p.EachGroup(expire)
		p.EachStart(expire)
		return last, steps, err
	})
}

func (c *Call) ageGroups() error {
	b, g := c.broker, &c.broker.groups
	before, ages := g.all(), map[string]*atomic.Uint32{}
	err := c.walk(c.allPartitions, func(p *engine.Partition) (steps int) {
		p.EachGroup(func(name string, _ uint64) {
			ages[name] = before[name]
			steps++
		})
		return steps
	})
	if err != nil {
		return err
	}
	for name := range b.Engine().PatternGroups {
		ages[name] = before[name]
	}
	for name := range ages {
		if ages[name] == nil {
			ages[name] = new(atomic.Uint32)
		}
		ages[name].Add(1)
	}
	g.byName.Store(&ages)
	members := b.Status().Members
	if g.members != nil && !slices.EqualFunc(g.members, members, sameNode) {
		g.reset() // a node that has left cannot be asked what it has served
	}
	g.members = members
	for name := range b.claims.all() {
		b.UseGroup([]byte(name))
	}
	for _, g := range b.Engine().KafkaGroups().All() {
		b.UseGroup([]byte(g.Name))
	}
	return c.OnEachLoop((*Loop).useOpenGroups)
}

func sameNode(a, b raftlog.MemberStatus) bool { return a.ID == b.ID }

// useOpenGroups renews the groups that have members, or readers who wait on this loop.
func (l *Loop) useOpenGroups() {
	if l.index == engine.CatalogueShard {
		for _, m := range l.shard.Memberships().All() {
			l.broker.UseGroup([]byte(m.Name()))
		}
	}
	for _, f := range l.notifier.feeds {
		for _, sub := range f.subscriptions {
			l.broker.UseGroup([]byte(sub.Group))
		}
	}
}

// expiredGroups are those that no node uses; none, unless this node leads.
func (b *Broker) expiredGroups() ([]string, error) {
	names := b.UnusedGroups()
	switch cluster := b.options.Cluster; {
	case cluster == nil || len(names) == 0:
		return names, nil
	case !cluster.Leading():
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(b.lifetime, changeTimeout)
	defer cancel()
	return b.options.UnusedElsewhere(ctx, names)
}
