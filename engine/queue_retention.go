package engine

import "slices"

// holdTopics makes the group a holder of its topic, and of those with its dead letters. A move is applied before its
// letters are written, so they are held from the start.
func (q *Queue) holdTopics() {
	q.holdTopic(q.state.Topic)
	q.holdTopic(q.state.move.Stream.Topic)
	for i := range q.state.dead {
		q.holdTopic(q.state.dead[i].stream.Topic)
	}
}

func (q *Queue) holdTopic(id uint32) {
	if id == 0 || slices.Contains(q.held, id) {
		return
	}
	s := q.host.owner
	q.releaseTopics(s.engine.catalogue.deleted)
	s.engine.holds.add(id, q, &hold{shard: s, works: id == q.state.Topic})
	q.held = append(q.held, id)
}

func (q *Queue) releaseTopics(which func(id uint32) bool) {
	q.held = slices.DeleteFunc(q.held, func(id uint32) (released bool) {
		if released = which(id); released {
			q.host.owner.engine.holds.remove(id, q)
		}
		return released
	})
}

// needs implements holder. A dead letter is unfinished, because a redrive reads it in place.
func (q *Queue) needs(p *Partition) uint64 {
	s := &q.state
	switch l := s.findLane(p.stream); {
	case l != nil:
		return l.firstUnfinished()
	case p.stream.Topic == s.Topic:
		return 0
	case p.stream == s.move.Stream:
		return s.move.Offset
	}
	return p.Next()
}
