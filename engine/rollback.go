package engine

// Rollback undoes everything in flight, and gives up the messages of rocket topics. Batches that hold any of it must
// not be appended afterwards. Those already appended that end up committed must come back through ApplyCommitted.
//
// In a cluster, a node may propose a batch and lose leadership before it knows the outcome. Other nodes then assign
// offsets, so those assigned here are void and the shard returns to its applied state. If the batch was committed
// anyway, ApplyCommitted applies it like any other node's.
//
// Applied state stays, in particular idempotency keys, so a retry finds the first attempt here or on the next leader.
func (s *Shard) Rollback() {
	for _, k := range kinds {
		k.rollback(s)
	}
}

// RollbackCommands is the rollback after the log has failed. Nobody will complete the batches in flight, so it undoes
// the changes that a second request would wait for. Rocket topics continue.
func (s *Shard) RollbackCommands() {
	for _, k := range kinds {
		if !k.survivesLogFailure {
			k.rollback(s)
		}
	}
}
