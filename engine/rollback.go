package engine

// Rollback undoes everything in flight: assigned offsets, idempotency keys, group commits, floors, topic changes,
// schemas, queue groups, pipelines and their steps, and the ranges of rocket topics, whose messages are lost. Batches
// that hold any of it must not be appended afterwards. Those already appended that end up committed must come back
// through ApplyCommitted.
//
// In a cluster, a node may propose a batch and lose leadership before it knows the outcome. Other nodes then assign
// offsets, so those assigned here are void and the shard returns to its applied state. If the batch was committed
// anyway, ApplyCommitted applies it like any other node's.
//
// Applied state stays, in particular idempotency keys, so a retry finds the first attempt here or on the next leader.
// Rollback walks all partitions, about 10 ms for a million; tracking those in flight would slow every produce.
func (s *Shard) Rollback() {
	s.RollbackCommands()
	s.keys.rollback()
	s.floors.rollback()
	s.offsets.rollback()
	s.kv.rollback()
	s.steps.rollback()
	s.producers.rollback()
	s.rockets.rollback()
	for t := range s.engine.catalogue.topics().all {
		for _, p := range t.partitions {
			if p.owner == s {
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
	s.queues.rollback()
	if s.number == CatalogueShard {
		s.engine.catalogue.pending = pendingTopics{}
		clear(s.engine.memberships.pending)
		s.engine.schemas.pending = pendingSchemas{}
		s.engine.pipelines.pending = pendingPipelines{}
	}
}
