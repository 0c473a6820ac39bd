package api

import "ayder/engine"

// Walking all partitions: every loop visits its own, some at a time, so that a million of them hold up nobody, and
// what the loops found comes together on the one that asked.
//
// A partition knows only the groups that have committed there, so a walk over groups first asks the catalogue's loop for their members.

// visitor is called on the loop that owns p. It returns what the visit cost, in steps of which a turn has walkSteps.
type visitor func(t *engine.Topic, p *engine.Partition) (steps int)

// walk is one loop's way through the topics.
type walk struct {
	loop   *loop
	topics []*engine.Topic
	topic  int
	next   uint32 // partition
	visit  visitor
	done   func()
}

// walkAll has every loop visit its partitions of the topics. visitorOf makes each loop's visitor; done is called on l
// when all are through.
func (l *loop) walkAll(topics []*engine.Topic, visitorOf func(loop int) visitor, done func()) {
	left := len(l.server.loops)
	for i, there := range l.server.loops {
		w := &walk{loop: there, topics: topics, visit: visitorOf(i), done: func() {
			l.net.Post(func() {
				if left--; left == 0 {
					done()
				}
			})
		}}
		there.net.Post(w.step)
	}
}

// groupVisitor is called on the loop that owns p, for a group that reads it. committed is 0 if the group has no commit there.
type groupVisitor func(t *engine.Topic, p *engine.Partition, group string, committed uint64)

// walkGroups is walkAll for the partitions that groups read: those where they have committed, and those that their members handle.
func (l *loop) walkGroups(topics []*engine.Topic, visitorOf func(loop int) groupVisitor, done func()) {
	catalogue := l.server.loops[engine.CatalogueShard]
	catalogue.net.Post(func() {
		byTopic := map[uint32][]*engine.Membership{} // which never change, so all loops may read them
		for _, m := range catalogue.shard.Memberships() {
			for id := range m.TopicIDs {
				byTopic[id] = append(byTopic[id], m)
			}
		}
		l.net.Post(func() {
			l.walkAll(topics, func(loop int) visitor { return eachGroup(byTopic, visitorOf(loop)) }, done)
		})
	})
}

func eachGroup(byTopic map[uint32][]*engine.Membership, visit groupVisitor) visitor {
	return func(t *engine.Topic, p *engine.Partition) (steps int) {
		p.EachGroup(func(name string, committed uint64) {
			steps++
			visit(t, p, name, committed)
		})
		for _, m := range byTopic[t.ID()] {
			steps++
			if _, has := p.Committed([]byte(m.Name())); !has && m.Owner(p.Stream()) != "" {
				visit(t, p, m.Name(), 0)
			}
		}
		return steps
	}
}

// step is one turn's part.
func (w *walk) step() {
	left := walkSteps
	for ; w.topic < len(w.topics); w.topic++ {
		t := w.topics[w.topic]
		for ; w.next < t.Partitions(); w.next++ {
			if left <= 0 {
				w.loop.net.Post(w.step)
				return
			}
			left--
			if p := t.Partition(w.next); p.Shard() == w.loop.index {
				left -= w.visit(t, p)
			}
		}
		w.next = 0
	}
	w.done()
}

// reachable are the topics that a token reaches.
func (l *loop) reachable(x *exchange) []*engine.Topic {
	all := l.server.options.Engine.Topics()
	kept := all[:0]
	for _, t := range all {
		if x.scope.AllowsName([]byte(t.Name())) {
			kept = append(kept, t)
		}
	}
	return kept
}
