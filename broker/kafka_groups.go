package broker

import (
	"ayder/aof"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// Coordinator runs Kafka's groups while this node leads. Its methods must not block.
type Coordinator interface {
	// BeginTerm is called on the catalogue's loop once the engine has the groups of all earlier leaders, and before
	// this one serves a request.
	BeginTerm()
	// EndTerm is called when the commands in flight may be lost, and when the loops have stopped.
	EndTerm()
	// Show describes a member in the log. Any goroutine may call it, on any node.
	Show(*engine.KafkaHead, *engine.KafkaMember) GroupMember
}

// SetCoordinator must be called before the loops start.
func (b *Broker) SetCoordinator(co Coordinator) { b.coordinator = co }

// coordinate calls a method of the coordinator, if l is the catalogue's loop.
func (l *Loop) coordinate(method func(Coordinator)) {
	if co := l.broker.coordinator; co != nil && l.index == engine.CatalogueShard {
		method(co)
	}
}

// CountExpiredMembers adds Kafka members whose sessions have ended to the metric that has the HTTP members. That is
// rare enough to write a loop's counter from another thread.
func (b *Broker) CountExpiredMembers(n int) { b.loops[0].counters.MembersExpired.Add(uint64(n)) }

// CommandBytesMax is the size of the largest command that fits a frame.
func (b *Broker) CommandBytesMax() int { return b.options.FrameBytesMax - batchOverheadMax }

// OwnCall is a call that the leader makes for no client. It waits until the loops have begun.
func (b *Broker) OwnCall() (c *Call, cancel func()) {
	b.awaitStart()
	return b.loops[0].NewCall(Request{Access: LeaderOnly})
}

// KafkaStep may write one command about a Kafka group, of about that many bytes unless a single member is larger. It
// runs on the catalogue's loop, and again after some errors of open.
type KafkaStep func(open engine.Opener, bytes int) error

// WriteKafkaGroup runs a step, and waits until its command and all earlier ones are committed.
func (c *Call) WriteKafkaGroup(step KafkaStep) error {
	return c.write(Catalogue, func(l *Loop) (command, error) {
		if l.batches.failed != nil { // an earlier command may have failed with it
			return command{}, problem.StorageFailed
		}
		bytes := BatchBytes / 2
		if l.broker.shortage() != aof.NoShortage {
			bytes = aof.ShortBatchBytes / 2
		}
		err := step(func(size int) (*record.Batch, error) { return l.batches.opener(refusedFrom(size))(size) }, bytes)
		return command{batch: l.LastBatch(), shared: true}, err
	})
}
