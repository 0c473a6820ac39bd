package api

// burst is the input that a connection delivered in one go. Its keyless messages all go to one partition, even if
// another loop owns it and the connection moves there.
type burst struct {
	left      int // bytes that have not been used yet
	sticky    uint32
	hasSticky bool
}

// next is called before each request, with the number of bytes that are waiting.
func (b *burst) next(waiting int) {
	if b.left <= 0 {
		*b = burst{left: waiting}
	}
}

// stickyPartition chooses for a message of c that has no key; the caller takes it modulo the partitions.
func (l *loop) stickyPartition(c *conn) uint32 {
	if c.loop != l {
		return l.broker.StickyPartition()
	}
	if b := &c.burst; !b.hasSticky {
		b.sticky, b.hasSticky = l.broker.StickyPartition(), true
	}
	return c.burst.sticky
}
