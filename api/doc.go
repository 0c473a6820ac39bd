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
// (forward_loop.go, forward_cluster.go). When a loop has its share of bytes in flight to other loops, its connections
// forward one request at a time.
//
// # Rendering messages
//
// The owner of a partition only decides what a page holds. The connection's loop renders up to 64 KiB of a response,
// and about 256 KiB in a turn, in which it sends about 4 MiB. Workers render the rest, and the event streams that are
// far behind. Takes and lists of keys need the owner's state, so they cannot move to a worker and end early instead.
//
// A chunk of an event stream is rendered once for all subscribers at the same position, and nothing is rendered for a
// connection that is full. The ids in a stream of a whole topic differ between clients, so such streams share only
// large messages.
package api
