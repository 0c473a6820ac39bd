// Package client is the Go client for Ayder. It depends only on the standard library.
//
// Give [New] the address of every node. The [Client] finds the leader, follows it through failovers, and retries
// whatever is safe to retry.
//
//   - [Client.Produce] and [Client.ProduceBatch] store messages once and wait for them. A [Producer] batches a stream.
//   - [Client.Consume] and [Client.Batches] share topics among the members of a group. A [Consumer] can also commit by
//     itself. [Client.Read] follows one partition.
//   - [Client.Work] runs the jobs of a queue.
//   - [Client.KV] has keys with compare-and-set and watches.
//   - [Client.Do] and [Client.Stream] reach every other route.
//
// A refusal by the server is an [*Error]. If a write failed but may have taken effect, its error matches
// [ErrUncertain].
package client
