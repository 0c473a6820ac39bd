// Package aof is the log: a directory of segments. Batches are appended in groups, made durable with one write per
// group, recovered after a crash, and read back. The package knows streams and offsets, not topics.
//
//	writer.go      a loop's access: Append, completion, Deliver; admit.go: may a batch be opened
//	thread.go      the same for a replicated log: one goroutine appends, waiting frames share a write
//	placement.go   where each frame goes; group_write.go: group commit and the durable prefix
//	submit*.go     submitting the durable writes
//	space.go       the capacity that is left; shortage.go and reserve_file.go: living with a full disk
//	truncate.go    truncating the log, for Raft followers; drop.go: removing old segments
//	segment.go     a file in use; image*.go: its copy in memory; segment_files.go: reading it
//	allocator*.go  preallocated spares; zeros*.go: zero-filling them; prefault.go: pages for the active image
//	background.go  the budget that all work on the disk but commits and readers shares (internal/pacing)
//	index.go       stream → segment → section; indexer.go: sidecars, the same on disk for sealed segments
//	summary*.go    one index for many old segments
//	reader*.go     reading by offset, time or index, and planning reads of files; sweep.go: many streams at once
//	backup.go      the files for a backup; offered_files.go: for a follower; splice.go: taking them in
//	open.go        recovery, with recover.go; log_start.go: telling a lost oldest segment from a dropped one
//	checkpoint.go  the owner's state, so that recovery replays only the tail
//	reclaim*.go    reclaiming disk space, with rewrite*.go; also compress.go and erase.go
//	scrub.go       finding damage; placeholder.go: opening despite it; refill.go: repairing it from replicas
//
// Package repair checks, dumps, repairs and restores logs that are not running. Both packages build on internal/format
// (the file formats) and internal/disk (the file system).
//
// docs/FORMAT.md specifies every byte and numbers the steps of recovery.
//
// Ownership: a Writer and its batches belong to one loop, and a Thread's Append to one goroutine at a time. Log.mu
// guards placement and the durable prefix, and is held for a few dozen instructions. Two of its goroutines, the
// allocator and the indexer, create, rename and retire files. Like the reserve, the checkpoints and the reclaimer, each
// is a separate type that shares the segment list with the Log. Any goroutine may create a Reader.
//
// Many segments: the index has an entry for each stream in each segment, until a summary replaces those of 64 old
// segments. A reader then finds its segment by a binary search of their sidecars, and a start reads only the summaries
// and two headers per segment. At most 1,024 sidecars are mapped at a time, and a sealed segment is open only while it
// has readers.
//
// Invariants: a failed sync is never retried. An acknowledged byte is never overwritten, except with the same value
// (Truncate removes only frames that were never reported as committed). A frame is never acknowledged before every
// frame with a lower index is durable.
package aof
