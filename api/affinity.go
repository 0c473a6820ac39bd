package api

// affinity tracks which loop a connection's recent requests went to.
//
// Forwarding a write costs a copy and two wake-ups, and the connection is blocked until the response is back. Most
// clients write to one partition, so a connection moves to the loop that its writes go to. A pipelining connection
// moves immediately, because on that loop its requests can share commits.
type affinity struct {
	loop    *loop
	writes  int  // in a row that were forwarded there
	current bool // the request being executed is the last of them
}

// next is called when a request begins.
func (a *affinity) next() {
	if !a.current {
		a.writes = 0
	}
	a.current = false
}

// forwarded notes that the request being executed is a write for another loop.
func (a *affinity) forwarded(to *loop) {
	if a.loop != to {
		a.loop, a.writes = to, 0
	}
	a.writes++
	a.current = true
}

// followWrites is called once all responses are sent. pipelined means that more requests were waiting for that.
func (c *conn) followWrites(pipelined bool) {
	a := &c.affinity
	if !a.current || c.loop.draining {
		return
	}
	if pipelined || a.writes%moveAfterWrites == 0 && a.loop.net.Stats().Conns < moveConnsMax {
		c.net.Move(a.loop.net)
	}
}
