// Package maintenance is a node's background work on its log's sealed segments. It decides when that runs, and tells
// package aof what is dead and what will be. That plans what happens to each segment, and changes the files.
//
// # Who may touch a sealed segment
//
// A sealed segment's frames are never changed in place, except by Raft's truncation. The file is read, removed, or
// replaced by a rename.
//
//	who          on which goroutine           does what                                        through aof.Log's
//	reclaiming   the reclaimer's              removes, rewrites, merges and compresses,        Reclaim
//	                                          as aof's planner decides
//	compaction   the cleaner's, or Erase's    reads, and lists the live offsets for the above  Sweep
//	                                          rewrites, if dead messages must go at once       Erase
//	erasing      the caller of Erase          removes or rewrites all that hold deleted data   Erase
//	scrubbing    the scrubber's               reads, and marks the damaged ones                Verify
//
// In a cluster, package raftlog has three more ways:
//
//	refill       replaces a damaged segment with frames from the other nodes                   Refill
//	catch-up     names the segments that stay when a restart installs the leader's files       Splice
//	truncation   cuts off uncommitted frames, never those that a checkpoint covers             Truncate
//
// # In which order
//
//  1. The log seals a segment and writes its sidecar. Until then nothing here changes it or verifies it. Erasing and a
//     full disk may have the active segment sealed early.
//  2. Both checkpoints pass its last frame, so that no restart replays it. Only then may it be removed, rewritten or
//     compressed. Reclaiming, compaction and erasing ask the Node for checkpoints; compression just waits.
//  3. In a cluster, a list of live records counts only once there is a checkpoint as new as the list. Reclaiming also
//     spares what a lagging follower needs, within a budget and unless space is short. Erasing waits for that
//     follower for a limited time, and compaction does not plan a forced rewrite while there is one.
//  4. From then on the first three come in any order. Compression gives way to aof.Log.Erase, and that lets reclaiming
//     in between two segments. A damaged segment with live data is left to a refill or a repair.
//
// # Under which lock
//
// These are taken from the top down, and any may be skipped. The first two are this package's, and the rest aof's.
//
//	Maintainer.erasing  one Erase at a time
//	cleaner.mu          one round of compaction, also the one with which Erase begins
//	reclaimer.mu        one Reclaim; one segment of Erase. Held from choosing a segment to replacing it
//	checkpoints.mu      while a checkpoint is written or verified, or asked what it covers
//	reserve.mu          while a write uses the reserved space, or keeps spares from taking the last free space
//	indexer.indexing    while a sidecar is made
//	Log.maintenance     while a new file is put in place, or a segment is removed or truncated
//	marker.mu           while a marker is renamed; nothing is taken under it
//	Log.lookupMu        against lookups by index, and a splice's choice of segments
//	files.renameMu      against readers that open the file by its name
//	Log.mu              for the list of segments
//
// So at most one of the first three writes a segment at any time. A refill does not take reclaimer.mu. It and a rewrite
// both claim the flag segment.replacing, which stands for the temporary names, and the loser gives up. Only the first
// segment of a merge is claimed, so every writer checks under lookupMu, just before its rename, that its input is still
// the log's, and else discards its copy. The same check keeps a merge from crossing the end of what a splice has kept.
//
// Sweep and Verify hold none of aof's locks above while they read frames. Like a consumer, they go on with the file
// that they have open, and must expect a segment to be gone when they come to it.
//
// # Why compaction changes no state
//
// A scan takes only applied messages that are on this node's disk. Producers' sequences and idempotency keys are in the
// checkpoints, and replay never meets a rewritten segment, so neither depends on what is removed. A response that was
// rendered before a message was removed is no different from a slow reader: the tombstone's time begins only when the
// older messages have left every node.
package maintenance
