package netpoll

import "testing"

// allButOne leaves the last byte, as if it began the next request.
type allButOne struct{ Handler }

func (allButOne) Data(_ *Conn, p []byte) int { return len(p) - 1 }

func TestLeftoverDoesNotKeepALargeBuffer(t *testing.T) {
	l, _ := newTestLoop(t, allButOne{}, Options{})
	c := &Conn{loop: l, outMax: 1, in: append(make([]byte, 4<<20), 'G')}
	l.deliverBuffered(c)
	if string(c.in[c.inStart:]) != "G" || cap(c.in) > PausedInputBytes {
		t.Fatalf("%d bytes are kept in a buffer of %d", c.held(), cap(c.in))
	}
}
