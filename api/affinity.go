package api

// affinity tracks which loop a connection's recent requests went to.
//
// A forwarded write waits for two wake-ups. Under load many writes share them, but a lone client pays them in full, so
// a connection that sends one small write after the other to the same loop moves there. Only a few may: the owner of a
// shard has work that no other loop can take, and a crowd's sockets are better spread over all.
type affinity struct {
	loop    *loop
	writes  int   // in a row that were forwarded there
	current bool  // the request being executed is the last of them
	movedTo *loop // which counts the connection in its movedConns
}

// next is called when a request begins.
func (a *affinity) next() {
	if !a.current {
		a.writes = 0
	}
	a.current = false
}

// forwarded notes that the request being executed is a small write for another loop, and not pipelined.
func (a *affinity) forwarded(to *loop) {
	if a.loop != to {
		a.loop, a.writes = to, 0
	}
	a.writes++
	a.current = true
}

// followWrites is called once all responses are sent.
func (c *conn) followWrites() {
	a := &c.affinity
	if !a.current || a.writes%moveAfterWrites != 0 || c.loop.draining {
		return
	}
	a.leave()
	if a.loop.movedConns.Load() < movedConnsMax {
		a.movedTo = a.loop
		a.movedTo.movedConns.Add(1)
		c.net.Move(a.loop.net)
	}
}

// leave takes the connection out of that count.
func (a *affinity) leave() {
	if a.movedTo != nil {
		a.movedTo.movedConns.Add(-1)
		a.movedTo = nil
	}
}
