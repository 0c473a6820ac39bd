// Package kafka is the face for Kafka's clients: it speaks Kafka's protocol on the broker's loops, beside HTTP.
//
// Produce and Fetch are served on the loops. Every other request gets a goroutine and a [broker.Call]; apis.go lists
// them all. A connection runs one request at a time, as it does with Kafka. Only a Produce lets the next Produce begin,
// once its records have their offsets, so that one sync serves several requests of a client.
//
// Besides connections the face keeps one thing: who is in which consumer group (coordinator.go), in the leader's
// memory. After a fail-over the members join again. What they have committed is in the log.
package kafka
