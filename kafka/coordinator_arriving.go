package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
)

// No member is assigned a topic that is still being moved here, because one that waits for its offsets reads no other
// topic either. A classic group's leader learns of the topic from Metadata, which must show its partitions: some
// producers crash without any. So the coordinator takes them out of the assignments, and has a rebalance later.

// streamsProtocol is that of Kafka Streams, which fails if its partitions do not match the tasks in its user data.
const streamsProtocol = "stream"

// isArriving reports that t is still being moved here. t may be nil.
func isArriving(t *engine.Topic) bool { return broker.CheckArrived(t) != nil }

func (co *coordinator) isArriving(topic string) bool {
	return isArriving(co.engine.Topic([]byte(topic)))
}

// withholdArriving returns m's assignment without the topics that are arriving, and adds those to g.awaited.
func (co *coordinator) withholdArriving(g *group, m *member, assignment []byte) []byte {
	var a kmsg.ConsumerMemberAssignment
	if g.protocolType != consumerProtocol || g.protocol == streamsProtocol ||
		!slices.ContainsFunc(m.client.topics, co.isArriving) || a.ReadFrom(assignment) != nil {
		return assignment
	}
	a.Topics = slices.DeleteFunc(a.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) bool {
		withheld := co.isArriving(t.Topic) && slices.Contains(m.client.topics, t.Topic)
		if withheld {
			g.await(t.Topic)
		}
		return withheld
	})
	return a.AppendTo(nil)
}

func (g *group) await(topic string) {
	if !slices.Contains(g.awaited, topic) {
		g.awaited = append(g.awaited, topic)
	}
}

// recoverAwaited finds the topics that an earlier term has withheld: a move has made them, and nobody is assigned any.
func (co *coordinator) recoverAwaited(g *group) {
	for _, m := range g.members {
		for _, topic := range m.client.topics {
			if t := co.engine.Topic([]byte(topic)); t != nil && broker.MoveOf(t.Configs()).From != "" {
				g.await(topic)
			}
		}
	}
	for _, m := range g.members {
		var a kmsg.ConsumerMemberAssignment
		if len(g.awaited) > 0 && a.ReadFrom(m.assignment) == nil {
			for _, t := range a.Topics {
				g.awaited = slices.DeleteFunc(g.awaited, func(topic string) bool { return topic == t.Topic })
			}
		}
	}
}

// checkArrivals begins a rebalance if a topic that was withheld has arrived, or is gone.
func (co *coordinator) checkArrivals(g *group) {
	ended := func(topic string) bool { return !co.isArriving(topic) }
	if g.state == stateStable && slices.ContainsFunc(g.awaited, ended) {
		g.rebalance(time.Now())
		co.updateGroup(g)
	}
}
