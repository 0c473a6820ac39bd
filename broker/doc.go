// Package broker is Ayder's protocol-independent core: it turns requests into batches, commits them through the log,
// and notifies the waiters. A front end, such as package api, parses requests and renders responses. It can enter the
// broker in two ways.
//
// A [Call] is for ordinary code on a goroutine. Its methods block until they have a result: create a topic, join a
// group, run a query. Use it for everything that is not on the hot path.
//
// A [Loop] is for the hot requests. Its methods run on that loop's thread and never block:
//
//	append            Appender, Appender.Append, Park
//	read              OpenPartition, Reader, Offload, Render
//	wait              Subscribe, SetTimer
//	commit an offset  Members.Fence, CommitOffset, Park
//	stay in a group   Members
//	work queues       OpenQueue, Queue.Take, Queue.ApplyVerdict, Park
//	keys              Keys
//	durable streams   Streams
//
// A front end gives such a request to [Loop.Run] as a [Task]. An operation that cannot complete here and now returns
// one of these errors, and the request is run again from its start:
//
//	WrongLoop   on that loop, by the front end
//	ErrStall    when a batch has space
//	*Wait       when what it depends on is certain
package broker
