// Package broker is what Ayder does, whichever protocol asks: it turns requests into batches, has the log commit them,
// and tells those who wait. A face, such as package api, parses requests and renders answers. It has two ways in.
//
// A [Call] is for ordinary code on a goroutine. Its methods block until they have a result: create a topic, join a
// group, run a query. Use it unless the speed of the request is measured.
//
// A [Loop] is for the hot requests. Its methods run on that loop's thread and never block:
//
//	append            Reserve, Appender.Append, Park
//	read              OpenPartition, Reader, Offload
//	wait              Subscribe, SetTimer
//	commit an offset  Fence, CommitOffset, Park
//	stay in a group   Heartbeat
//	work queues       OpenQueue, Queue.Take, Queue.Settle, Park
//	keys              Key, PutKey, DeleteKey, GetKey
//	durable streams   Streams
//
// An operation that cannot be done here and now says so by its error, and the face runs the request again:
//
//	Elsewhere   on that loop
//	ErrStall    when Retry calls back
//	*Wait       when Await calls back
//
// A request begins with Enter, and a refusal passes through Verify before the client sees it. A Call does all of this
// by itself.
package broker
