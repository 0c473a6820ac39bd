// Package client is the Go client for Ayder. It depends only on the standard library.
//
// Give [New] the address of every node. The [Client] finds the leader, follows it through failovers, and retries
// whatever is safe to retry.
//
//   - [Client.Produce] and [Client.ProduceBatch] store messages once and wait for them. A [Producer] batches a stream,
//     and outlives an outage.
//   - [Client.Consume] and [Client.Batches] share topics among the members of a group. A [Consumer] can also commit by
//     itself. [Client.Read] and [Client.ReadFrom] follow one partition. An [OffsetReset] tells of a restore or a loss.
//   - [Client.Work] runs the jobs of a queue.
//   - [Client.KV] has keys with compare-and-set, increments and watches.
//   - [Client.Do] and [Client.Stream] reach every other route.
//
// A refusal by the server is an [*Error]. If a write failed but may have taken effect, its error matches
// [ErrUncertain].
//
// # Retries
//
// A produce, an atomic write or an increment gets an idempotency key from one of the client's sessions, so its retries
// store nothing twice. The server remembers only each session's last call. If it can no longer judge a retry, the call
// fails with [ErrUncertain].
//
// A key from [IdempotencyKey] is remembered for an hour by default, or until the server needs the room. A later retry
// would store a duplicate, so keep [Options.RetryFor] below that.
// [ReportDuplicate] tells whether such a key had been used.
//
// A context's deadline covers all attempts of a call. Its error also matches [ErrUnreachable] if the server was down,
// and [ErrTimeout] if it was slow. If no attempt had failed yet and no write is in doubt, it is just the context's.
//
// # Failovers
//
// When the leader has been silent for 250 ms, the client asks the other nodes, and moves as soon as one leads. A long
// poll starts to ask 3 seconds later, and a watch 15. A call whose context ends sooner leaves the asking to the
// background. Puts, deletions of keys and writes to rocket topics cannot be repeated, so they wait at least
// [Options.Timeout].
package client
