package main

import "time"

// serverArgs select the smallest possible segments.
const serverArgs = "--segment-bytes 4MiB --body-bytes 1MiB --tail-bytes 1MiB --partitions 2"

const (
	partitions     = 2       // of every topic, as in serverArgs
	keys           = 6       // in the key-value store
	accidents      = 2       // times that a round's log is damaged and repaired
	stepsMax       = 8       // between two accidents
	corruptionsMax = 3       // pieces of damage in one accident
	bulkBytesMax   = 900_000 // of a message that is there to fill segments
	blockBytes     = 4096

	reclaimWait = 1300 * time.Millisecond // the server looks for dead segments once a second
)

// Exit statuses of check, repair, backup and restore.
const (
	exitFine    = 0
	exitRefused = 1
	exitDamaged = 3
)
