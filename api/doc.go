// Package api is the broker's HTTP face. It owns the connections, finds each request's route (routes.go), checks its
// token, and serves it in one of two lanes.
//
// The hot lane is in this package: produce, consume, feeds, polls, commits and keys. Its handlers run on the loop and
// never block, and a produce allocates nothing:
//
//	netpoll ──> conn.data ──> httpparse ──> exchange ──> handler ──> broker.Loop
//	                                        the batch is committed ──> ack.Done ──> one send per connection
//
// A handler that cannot go on returns the broker's error as it is. Its request is then run again from the start: on
// another loop, or when what it waits for has happened (rerun.go).
//
// Every other call is in package plain, as sequential code on a goroutine (call.go).
//
// What needs the leader and came to a follower is forwarded (relay.go, package proxy) or redirected (redirect.go).
package api
