package netpoll

// system is the interface between a loop and its backend. All methods except wake run on the loop's goroutine and never
// block. The backend calls Loop.received, receivedEOF, failed, sent and freeSlot on the same goroutine, either from
// its own stack or from inside one of these calls.
type system interface {
	// send begins sending c.nextSend(); Loop.sent tells what became of it. Never called while one is under way.
	send(c *Conn)
	// submit passes the sends that were begun to the kernel, without waiting for the end of the turn.
	submit()
	// receive switches receiving on or off; what was under way when it is switched off may still arrive.
	receive(c *Conn, on bool)
	// hangUp tells the peer that nothing more will be sent; everything sent was taken before.
	hangUp(c *Conn)
	// drop ends everything under way, closes the socket, and calls Loop.freeSlot when nothing refers to c any more.
	drop(c *Conn)
	// wake makes the loop take a turn soon. For any goroutine.
	wake()
}

// engine is a backend as the server sees it: all its loops.
type engine interface {
	// listen binds the plain addresses and sets Server.addrs.
	listen() error
	// abandon frees the loops of an engine that does not listen.
	abandon()
	// drain stops accepting. For any goroutine.
	drain()
	// adopt has a loop make a connection of the non-blocking socket fd, which is counted by Server.admit. If that
	// fails, it closes fd. It may block, and is for any goroutine but a loop's.
	adopt(fd int, from origin) error
	// wait returns when every loop has ended, with the first failure.
	wait() error
}

// ioState is what the backend keeps in a connection.
type ioState struct {
	// uring
	outstanding int8 // requests whose last completion is to come; the socket is closed only at 0
	armed       bool // a multishot receive is one of them
	cancelling  bool // and its cancellation was asked for
	sending     bool // a send is one of them
	dropped     bool // nothing new is begun
	// evio
	evio *evioConn
}
