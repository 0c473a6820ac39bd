package api

// burst is the input that a connection delivered in one go. Its keyless messages all go to one partition, even if
// another loop owns it and the connection moves there.
type burst struct {
	left    int // bytes that have not been used yet
	turn    uint32
	hasTurn bool
}

// next is called before each request, with the number of bytes that are waiting.
func (b *burst) next(waiting int) {
	if b.left <= 0 {
		*b = burst{left: waiting}
	}
}

// turnOf is the turn for a message of c that has no key.
func (l *loop) turnOf(c *conn) uint32 {
	if c.loop != l {
		return l.broker.StickyPartition()
	}
	if b := &c.burst; !b.hasTurn {
		b.turn, b.hasTurn = l.broker.StickyPartition(), true
	}
	return c.burst.turn
}
