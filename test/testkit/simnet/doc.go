// Package simnet is a network in memory, for tests that run several nodes in one process on virtual time
// (testing/synctest).
//
// It models TCP as a node sees it: listeners and connections with deadlines, bytes that arrive in order after a delay,
// writers that block behind a slow reader, and dials that a live machine refuses and a dead one ignores. It also models
// failures: partitions in one or both directions, killed or stopped processes, and power loss. The seed determines the
// delays, but not the order in which goroutines run.
//
//	network.go  the machines, and who can reach whom
//	host.go     one life of one process: listen, dial, die
//	conn.go     one end of a connection
//	pipe.go     the bytes on their way in one direction
//
// Everything is guarded by one mutex that is never held while anything waits, because a goroutine that is blocked
// on a mutex keeps virtual time from moving. Waiting is done on condition variables.
package simnet
