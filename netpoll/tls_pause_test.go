package netpoll

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"ayder/internal/testkit"
)

// How long a peer may pause is the loop's decision, with TLS as without.
func TestTLSPeerMayPauseWhileTheLoopWaits(t *testing.T) {
	backendsAtOnce(t, func(t *testing.T, backend string) {
		s, _ := startTLS(t, Options{Backend: backend}, &script{})
		impatient := &tlsFront{srv: s, conns: map[net.Conn]bool{}, stall: 10 * time.Millisecond}
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		go func() {
			if c, err := ln.Accept(); err == nil {
				impatient.begin(c)
			}
		}()
		c, err := tls.Dial("tcp", ln.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(testkit.HangGuard))
		_ = c.NetConn().(*net.TCPConn).SetReadBuffer(256 << 10)

		sendText(t, c, "make 4000000\n")
		time.Sleep(30 * impatient.stall)
		wantText(t, c, string(pattern(4_000_000)))

		sendText(t, c, "make 4000000\n")
		time.Sleep(30 * impatient.stall)
		for _, l := range s.loops {
			l.Post(func() { l.killAll(nil) })
		}
		testkit.Eventually(t, "the connection to end with the loop's side", func() bool { return s.Conns() == 0 })
	})
}
