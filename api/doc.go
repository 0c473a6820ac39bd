// Package api is the broker's HTTP front end. It owns the connections, finds each request's route (routes.go), checks
// its token, and serves it in one of two lanes.
//
// The hot lane is in this package: produce, consume, feeds, polls, commits and keys. Its handlers run on the loop and
// never block, and a produce allocates nothing:
//
//	netpoll ──> conn.data ──> httpparse ──> exchange ──> handler ──> broker.Loop
//	                                        the batch is committed ──> ack.Done ──> one send per connection
//
// A handler that cannot proceed returns the broker's error unchanged. Its request is then rerun from the start, either
// on another loop or once the awaited event has happened (broker.Loop.Run, rerun.go).
//
// Every other call is in package plain, as sequential code on a goroutine (call.go).
//
// A request that needs the leader but reached a follower is forwarded (relay.go, package proxy) or redirected
// (redirect.go), or waits for an election (wait_leader.go). One for another loop or cluster is forwarded there
// (forward_loop.go, forward_cluster.go).
package api
