package raftlog

import (
	"time"
)

const greetEvery = 500 * time.Millisecond

// greet exchanges hellos with the members that this node has not heard from. Followers do not talk to each other, yet
// Kafka's clients ask any node for the addresses of all. A node without a Kafka address skips this.
func (n *Node) greet() {
	if self := n.roster.peer(n.o.NodeID); self.KafkaAddr+self.KafkaTLSAddr+self.KafkaInternalAddr == "" {
		return
	}
	for n.pause(greetEvery) {
		for _, s := range n.raft.GetConfiguration().Configuration().Servers {
			if _, heard := n.roster.minor(string(s.ID)); !heard && string(s.ID) != n.o.NodeID {
				n.transport.ExchangeHellos(s)
			}
		}
	}
}
