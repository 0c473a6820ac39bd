package kafka

import (
	"ayder/broker"
	"ayder/netpoll"
)

// Listener holds the settings of one listener.
type Listener struct {
	Advertise string // host:port, where its clients find this node; empty: it is off
	Anonymous []byte // the token of clients that do not log in; empty: none
}

// listener is the one that a client has come to. It is told only of the same listener on the other nodes, because it
// may be unable to reach the rest. The numbers are part of a forwarded request.
type listener uint8

const (
	plainListener listener = iota
	tlsListener
	internalListener
)

var listenerNames = []string{"plain", "tls", "internal"}

func listenerOf(n *netpoll.Conn) listener {
	switch {
	case n.Secure():
		return tlsListener
	case n.Alt2():
		return internalListener
	}
	return plainListener
}

func (l listener) settings(o *Options) *Listener {
	return [...]*Listener{&o.Plain, &o.TLS, &o.Internal}[l]
}

// addrAt returns what a member advertises for this listener.
func (l listener) addrAt(o *Options, st *broker.Status, member int) string {
	m := &st.Members[member]
	if m.ID == st.NodeID {
		return l.settings(o).Advertise
	}
	return [...]string{m.KafkaAddr, m.KafkaTLSAddr, m.KafkaInternalAddr}[l]
}
