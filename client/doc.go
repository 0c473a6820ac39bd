// Package client is the Go client for Ayder. It depends only on the standard library.
//
// Give [New] the address of every node. The [Client] finds the leader, follows it through failovers, and retries
// whatever is safe to retry.
//
//   - [Client.Produce] and [Client.ProduceBatch] store messages once and wait for them. A [Producer] batches a stream.
//   - [Client.Consume] and [Client.Batches] share topics among the members of a group. A [Consumer] can also commit by
//     itself. [Client.Read] and [Client.ReadFrom] follow one partition. An [OffsetReset] tells of a restore or a loss.
//   - [Client.Work] runs the jobs of a queue.
//   - [Client.KV] has keys with compare-and-set and watches.
//   - [Client.Do] and [Client.Stream] reach every other route.
//
// A refusal by the server is an [*Error]. If a write failed but may have taken effect, its error matches
// [ErrUncertain].
//
// # Retries
//
// The server remembers an idempotency key for an hour by default, or until the partition has had a million newer ones
// (fewer on a small machine). A later retry would store a duplicate, so keep [Options.RetryFor] below both. A key takes
// 80 bytes on the server, and a batch needs only one per partition, so use a [Producer] for high rates.
//
// # Failovers
//
// When the leader has been silent for 250 ms, the client asks the other nodes, and moves as soon as one leads. A long
// poll starts to ask 3 seconds later, and a watch 15. A call whose context ends sooner leaves the asking to the
// background. Writes of keys and to rocket topics cannot be repeated, so they wait at least [Options.Timeout].
package client
