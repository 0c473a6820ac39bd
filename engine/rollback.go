package engine

// Rollback takes back everything in flight: offsets given, idempotency keys, groups' commits, floors, changes of
// topics, schemas, queue groups, pipelines and their steps, and ranges of rocket topics, whose messages are lost.
// Batches that hold any of it must not be appended afterwards; those that were, and are committed after all, must
// come back through ApplyCommitted.
//
// In a cluster a batch may be proposed and leadership lost before anybody knows whether it was committed. From then on
// other nodes give offsets, so those given here mean nothing: the shard goes back to what was applied. A batch that was
// committed all the same is applied like any other node's, by ApplyCommitted.
//
// What was applied stays, idempotency keys above all: a retry finds the first try, here or on the next leader. Rollback
// walks all partitions, about 10 ms for a million; a list of those in flight would cost every produce something.
func (s *Shard) Rollback() {
	s.RollbackCommands()
	s.keysMu.Lock()
	clear(s.pendingKeys)
	s.keysMu.Unlock()
	clear(s.pendingFloors)
	for g, c := range s.pendingCommits {
		c.rollback(g)
	}
	clear(s.pendingCommits)
	s.rollbackKV()
	s.rollbackPipelines()
	s.rollbackProducers()
	clear(s.rockets)
	for t := range s.engine.catalogue.topics().all {
		for _, p := range t.partitions {
			if p.owner == s {
				if p.rocket != nil {
					p.rocket.rollback(p)
				}
				p.assigned = p.next.Load()
			}
		}
	}
}

// RollbackCommands takes back the changes in flight that a request for the same waits for: of topics, groups, schemas,
// pipelines and durable streams. It is enough where the log has failed: nothing can be written any more, and nobody
// will end their batches, but rocket topics go on.
func (s *Shard) RollbackCommands() {
	s.rollbackStreams()
	s.rollbackQueues()
	if s.number == CatalogueShard {
		s.pendingTopics = pendingTopics{}
		clear(s.engine.memberships.pending)
		s.engine.schemas.pending = pendingSchemas{}
		s.engine.pipelines.pending = pendingPipelines{}
	}
}
