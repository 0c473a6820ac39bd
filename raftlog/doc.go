// Package raftlog replicates the log with hashicorp/raft. One Raft group per cluster, one entry per group commit,
// and no second log: an entry is a frame of package aof, with the same index and term, written once per node.
//
//	node.go       a member of the cluster: start and stop; bootstrap.go creates a cluster
//	leadership.go winning and losing it, and linearizable reads, with lease.go; transfer.go hands it over
//	membership.go who belongs to the cluster; peers*.go: addresses, priorities and versions
//	identity.go   refusing a node of another cluster, or one whose directory was wiped
//	proposer.go   a loop's way in: batches become entries; coalesce.go: several in one
//	store*.go     raft.LogStore over the log; stable.go: term, vote and configuration
//	fsm.go        committed entries on their way to the engine
//	install*.go   snapshots: catching up with the leader's files
//	heal.go       a node that damage keeps from starting; refill.go: damage in one that runs
//	disk_space.go full disks; discard.go: a follower that can go on only without its log
//	ask_*.go      questions to other nodes, which travel as file transfers
//
// Package internal/transport carries entries, votes, heartbeats and files between nodes.
//
// node.go describes the four gates (R1 to R4). Invariants: no entry is acknowledged, applied or shown before it is on a
// majority of disks, and no node reads its own clock for anything that becomes state.
package raftlog
