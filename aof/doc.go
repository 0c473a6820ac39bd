// Package aof is the log: a directory of segments that batches are appended to in groups, made durable by one
// write each, recovered after a crash, and read back. It knows streams and offsets, not topics.
//
//	writer.go      a loop's access: Admit, Append, completion, Deliver
//	thread.go      the same for a replicated log: one goroutine appends, what waits shares a write
//	place.go       where each frame goes, and the durable prefix
//	truncate.go    cutting the end, as Raft's followers must; drop.go: removing old segments
//	segment.go     a file in use; image.go: its copy in memory; allocator.go: spares made ahead of need
//	index.go       stream → segment → section; indexer.go: sidecars, the same on disk for sealed segments
//	reader.go      reading by offset, from memory or files; frames.go: by index; backup.go: as files
//	open.go        recovery, with recover.go
//	checkpoint.go  the owner's state, so that recovery replays only the tail
//	reclaim.go     giving space back, with rewrite.go
//	submit*.go     who makes the durable writes
//
// Package repair checks, dumps, repairs and restores logs that are not running. Both stand on internal/format (what is
// in the files) and internal/disk (the file system).
//
// docs/FORMAT.md draws every byte and numbers the steps of recovery.
//
// Ownership: a Writer and its batches belong to one loop, a Thread's Append to one goroutine at a time. Placement and
// the durable prefix are under Log.mu, held for a few dozen instructions. Files are made, named and retired by two
// goroutines of the log, the allocator and the indexer. Like the reserve, the checkpoints and the reclaimer, each is a
// type of its own that shares the list of segments with the Log. Readers are anybody's.
//
// What is never done: no sync is tried twice, no acknowledged byte is written over except by the same byte
// (Truncate is asked for what nobody was told is committed), no frame is acknowledged before every frame with a lower
// index is durable.
package aof
