// Package engine is the broker's state machine: the topics and partitions, their next offsets, the groups' committed
// offsets and the recent idempotency keys. It does no I/O, reads no clock and starts no goroutine, so the same log
// gives the same state, byte for byte, on every node.
//
// The state is split into shards, each owned by one loop. A request goes through two steps there:
//
//	Produce, Offsets.Commit, KV.Put …  decide, assign the offset, encode a section into the open batch
//	Apply                              once that batch's frame is durable: make it visible
//
// Between the two steps a change is in flight: it counts for assigning offsets and detecting duplicates, but readers
// cannot see it. On a single node a failed batch stops the log permanently, so nothing is ever rolled back.
//
// In a cluster, a node can lose leadership with batches in flight. Rollback undoes all of them at once. Any that were
// committed anyway come back through ApplyCommitted, like frames from any other node:
//
//	ApplyCommitted    apply this shard's sections of a frame from any node
//	Rollback          leadership was lost or gained: nothing is in flight
//
// Recovery is Restore of a checkpoint, then ApplyReplay of the frames after it, on one goroutine.
//
// Each feature is a row in the table of state kinds (kind.go), and its files share a prefix. Section 10 of
// docs/FORMAT.md specifies the bodies of commands and the checkpoint.
package engine
