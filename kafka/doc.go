// Package kafka is the front end for Kafka clients. It serves the Kafka protocol on the broker's loops, alongside HTTP.
//
// Produce and Fetch are served on the loops. Every other request gets a goroutine and a [broker.Call]; apis.go lists
// them all. A connection runs one request at a time, as it does with Kafka. The exception is Produce: the next Produce
// may start once its records have their offsets, so one sync can cover several of a client's requests.
//
// Apart from connections, the only state here is consumer group membership (coordinator.go). The leader holds it in
// memory and writes its changes to the log (coordinator_log.go), so the members outlast a failover.
package kafka
