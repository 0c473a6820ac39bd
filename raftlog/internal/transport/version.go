package transport

// The version of the protocol between nodes. Nodes with the same major version can form a cluster; a minor version only
// adds things that older nodes can ignore. So a cluster is upgraded by restarting its nodes one at a time.
// TestOldReleaseIsUpgradedNodeByNode in test/compat upgrades from each release and downgrades again.

// The minor versions, by what each has added.
const (
	MinorHTTPS    = 1 + iota // the HTTPS address in the hello
	MinorTimes               // heartbeat timeout and lease in the hello
	MinorMembers             // the clock, and what the node knows of the members, in the hello
	MinorPieces              // steps of pipelines that read nothing, and states with pending rows
	MinorStreams             // Durable Streams
	MinorKafka               // producers' sequences, null values, and the Kafka address in the hello
	MinorQueues              // queue groups and delayed messages
	MinorRecovery            // promises in votes, a TimeoutNow whose lease was given up; relays; excerpts; erasing
	MinorReaders             // that no reader waits, in answers to AppendEntries
	MinorHistory             // cursors, event ids and receipts that name their history; the keys' budget
	MinorHeaders             // the headers that a push sends unchanged
	MinorLogins              // pulls of issuers' keys; the headers of Standard Webhooks in a push; compressed batches
	MinorJournals            // journals of pipelines; their patterns, dead letters, creators and updates; tiering
	minorEnd
)

// The version that this program speaks.
const (
	VersionMajor = 1
	VersionMinor = minorEnd - 1
	Version      = VersionMajor<<16 | VersionMinor
)
