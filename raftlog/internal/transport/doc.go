// Package transport carries raft's messages between nodes, and enforces three of the cluster's guarantees:
//
//	R1  the server answers an AppendEntries with success only when this node's disk holds its last entry. Raft has
//	    placed the entries by then; its answer waits here, and the answers after it too, in order (serve.go)
//	R2  the client side lowers the commit index that it sends to what is safe (match.go)
//	lease  begins when a request was sent that a majority agreed to (match.go)
//
// A call takes a connection from a small pool, or dials one, and uses it exclusively for one request and one response.
// Replication uses a pipeline (pipeline.go): a connection with several requests in flight. On the receiving side every
// connection has two goroutines. One reads requests and hands them to raft; the other waits for raft's responses and
// for the disk, and sends them. So a follower receives the next entries while the previous ones are being synced.
//
// Routine heartbeats wait neither for the disk nor for a leader's entries: they use their own connections, and may
// overtake the request that raft is in (dispatch.go). Their deadline is short. A missed deadline closes those
// pipelines to the peer that have received nothing in the meantime, because TCP's backoff would keep them stalled long
// after the network is back.
//
// For a large message the deadline applies to progress, not to the whole transfer: as long as bytes reach the peer's
// machine, the link is merely slow. An abandoned message would only be resent from its first byte, over the same link.
//
// This replaces hashicorp's NetworkTransport, whose pipeline can deadlock (pipeline.go), which responds before the disk
// has synced, and which allocates for every field.
package transport
