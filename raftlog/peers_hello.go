package raftlog

import (
	"time"
)

const helloInterval = 500 * time.Millisecond

// exchangeHellos exchanges hellos with the members that this node has not heard from. Followers do not talk to each
// other, yet Kafka's clients ask any node for the addresses of all. A node without a Kafka address skips this.
func (n *Node) exchangeHellos() {
	if self := n.peers.peer(n.o.NodeID); self.KafkaAddr+self.KafkaTLSAddr+self.KafkaInternalAddr == "" {
		return
	}
	for n.sleep(helloInterval) {
		for _, s := range n.members.all() {
			if n.peers.version(string(s.ID)) == 0 && string(s.ID) != n.o.NodeID {
				n.transport.ExchangeHellos(s)
			}
		}
	}
}
