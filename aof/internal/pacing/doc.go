// Package pacing shares a disk between commits and all that is done in the background.
//
// A commit waits for whatever the disk has in hand. So background work reaches the disk only in pieces that take about
// as long as a commit, which bounds the wait, and rests between them, which bounds how many commits have to wait:
//
//	budget.go  when the next piece may begin, and how large it is
//	job.go     a file system whose reads and writes are such pieces
//	shrink.go  giving the space of a removed file back piece by piece
//
// Readers that catch up need the disk for much longer, and several reads at once. So fetcher.go reads ahead for them
// within a window, which fetcher_window.go keeps so small that commits are hardly delayed.
//
// Rejected: I/O priorities, which the schedulers of NVMe disks ignore, and a fixed rate, which is wrong for every disk
// but one.
package pacing
