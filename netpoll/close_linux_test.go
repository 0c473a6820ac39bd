package netpoll

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// closingConn is a connection on a loop without sockets that was closed with so many bytes to send.
func closingConn(t *testing.T, o Options, size int) (*Loop, *Conn) {
	l, _ := newTestLoop(t, &funcs{}, o)
	c := newTestConn(l)
	c.Write(make([]byte, size))
	c.CloseWhenSent()
	l.endTurn()
	return l, c
}

// pass lets time go by, a sweep at a time.
func (l *Loop) pass(millis int64) {
	for end := l.now + ms(millis); l.now < end; l.endTurn() {
		l.now += ms(SweepMs)
	}
}

func TestSteadyReaderIsWaitedFor(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	l, c := closingConn(t, Options{}, 100)
	c.fd = pair[0]
	for i := range 20 { // first the kernel takes bytes from us, then only the peer from the kernel
		if i < 10 {
			l.sent(c, 1, nil)
			_, err = unix.Write(pair[0], []byte{0})
		} else {
			_, err = unix.Read(pair[1], []byte{0})
		}
		l.pass(CloseFlushMs / 2)
		if err != nil || c.Closed() {
			t.Fatalf("step %d: %v, %v", i, err, c.err)
		}
	}
	l.pass(CloseFlushMs)
	if !errors.Is(c.err, ErrFlushTimeout) {
		t.Errorf("a reader that has stopped: %v", c.err)
	}
}

func TestRefusedUploadIsWaitedFor(t *testing.T) {
	l, c := closingConn(t, Options{InputMax: 2 * DrainBytes}, 0)
	began := l.now
	l.received(c, make([]byte, DrainBytes))
	for !c.Closed() && l.now < began+2*ms(drainTotalMs) {
		l.received(c, []byte{0})
		l.pass(SweepMs)
	}
	if waited := l.now - began; waited != ms(drainTotalMs) {
		t.Errorf("input was taken for %v", time.Duration(waited))
	}
}

func TestRefusedUploadOverTLS(t *testing.T) {
	l, _ := newTestLoop(t, &funcs{}, Options{})
	p := newTLSPeer(t, l, serverTLS(t), tls.VersionTLS13)
	p.c.Write(pattern(10))
	p.c.CloseWhenSent()
	if got, err := p.read(); !bytes.Equal(got, pattern(10)) || err != io.EOF {
		t.Fatalf("the peer got %q, %v", got, err)
	}
	for step := range 8 {
		l.received(p.c, p.records([]byte("more")))
		l.pass(DrainMs / 2)
		if p.c.ended {
			t.Fatalf("a steady upload was cut off at step %d: %v", step, p.c.err)
		}
	}
	l.pass(DrainMs)
	if !p.c.ended || p.c.err != nil {
		t.Errorf("an upload that has stopped: ended %t, %v", p.c.ended, p.c.err)
	}
}

// Only keepalive finds a peer that vanished while nothing was being sent to it.
func TestSilentPeersAreProbed(t *testing.T) {
	transports(t, func(t *testing.T, backend string) {
		got := make(chan [2]int, 1)
		c := dial(t, start(t, Options{Backend: backend}, &script{onData: func(c *Conn, _ []byte) {
			on, _ := unix.GetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE)
			idle, _ := unix.GetsockoptInt(c.fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)
			got <- [2]int{on, idle}
		}}))
		c.send("\n")
		if o := <-got; o != [2]int{1, keepAliveSeconds} {
			t.Errorf("keepalive %d, after %d s", o[0], o[1])
		}
	})
}
