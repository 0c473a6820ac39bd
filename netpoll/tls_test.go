package netpoll

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
)

func serverTLS(t testing.TB) *tls.Config {
	t.Helper()
	ca := certstest.New(t)
	ca.Issue("server")
	cert, err := tls.LoadX509KeyPair(ca.CertFile("server"), ca.KeyFile("server"))
	testkit.Must(t, err)
	return &tls.Config{Certificates: []tls.Certificate{cert}}
}

// startTLS runs a server with a TLS listener; connect dials it.
func startTLS(t *testing.T, o Options, h *script) (s *Server, connect func() *tls.Conn) {
	t.Helper()
	o.Backend += overTLS
	s = start(t, o, h)
	return s, func() *tls.Conn {
		t.Helper()
		c, err := tls.Dial("tcp", s.TLSAddr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(testkit.HangGuard)); err != nil {
			t.Fatal(err)
		}
		return c
	}
}

func wantText(t *testing.T, c io.Reader, text string) {
	t.Helper()
	got := make([]byte, len(text))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != text {
		t.Fatalf("got %.200q (%v), want %.200q", got[:n], err, text)
	}
}

func sendText(t *testing.T, c io.Writer, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// TestSecure: the handler can tell who came over TLS, from the first byte to the end.
func TestSecure(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		atClose := make(chan bool, 2)
		h := &script{onClose: func(c *Conn) { atClose <- c.Secure() }}
		s, connect := startTLS(t, Options{Backend: backend}, h)
		plain, over := dialPlain(t, s.Addr()), connect()
		for range 3 {
			plain.send("secure\n")
			plain.want("false\n")
			sendText(t, over, "secure\n")
			wantText(t, over, "true\n")
		}
		_ = over.Close()
		if !<-atClose {
			t.Error("forgotten at the end")
		}
	})
}

func TestTLSHalfClose(t *testing.T) {
	t.Parallel()
	backends(t, func(t *testing.T, backend string) {
		h := &script{}
		_, connect := startTLS(t, Options{Backend: backend}, h)
		c := connect()
		sendText(t, c, "busy 50\n")
		if err := c.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		wantText(t, c, "woken\n")
		if n, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read %d bytes and %v, want the end", n, err)
		}
		if err := h.closeErr(t, 1); err != nil {
			t.Errorf("closed with %v", err)
		}
	})
}

func TestTLSServerCloses(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		h := &script{}
		s, connect := startTLS(t, Options{Backend: backend}, h)
		c := connect()
		sendText(t, c, "bye 100000\nignored")
		wantText(t, c, string(pattern(100_000)))
		if n, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read %d bytes and %v, want close_notify", n, err)
		}
		aborted := connect()
		sendText(t, aborted, "abort\n")
		if n, err := aborted.Read(make([]byte, 1)); err == nil {
			t.Errorf("read %d bytes after an abort", n)
		}
		_ = c.Close()
		_ = aborted.Close()
		testkit.Eventually(t, "all to be gone", func() bool { return s.Conns() == 0 })
	})
}

// TestTLSPeerVanishes: a TLS connection that is cut without close_notify ends on the loop too.
func TestTLSPeerVanishes(t *testing.T) {
	t.Parallel()
	backends(t, func(t *testing.T, backend string) {
		h := &script{}
		s, connect := startTLS(t, Options{Backend: backend}, h)
		for i := range 10 {
			c := connect()
			sendText(t, c, []string{"hello\n", "make 20000000\n"}[i%2])
			_ = c.NetConn().(*net.TCPConn).SetLinger(0)
			_ = c.NetConn().Close()
		}
		testkit.Eventually(t, "all to be gone", func() bool { return s.Conns() == 0 })
	})
}

// TestTLSConnsMax: handshakes and TLS connections count with the others.
func TestTLSConnsMax(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		s, connect := startTLS(t, Options{Backend: backend, ConnsMax: 2}, &script{})
		c := connect()
		sendText(t, c, "hello\n")
		wantText(t, c, "hello\n")
		plain := dialPlain(t, s.Addr())
		plain.send("hello\n")
		plain.want("hello\n")
		third, err := net.Dial("tcp", s.TLSAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer third.Close()
		if n, err := third.Read(make([]byte, 1)); err == nil {
			t.Errorf("a third connection got %d bytes", n)
		}
		testkit.Eventually(t, "the refusal", func() bool { return s.RefusedTLS() == 1 })
	})
}

// TestTLSBadHandshake: what is not TLS is told so, is not reset, and leaves nothing behind.
func TestTLSBadHandshake(t *testing.T) {
	backendsAtOnce(t, func(t *testing.T, backend string) {
		h := &script{}
		var log testkit.Output
		o := Options{Backend: backend, Logger: slog.New(slog.NewTextHandler(&log, nil)), NotTLS: "use TLS\n"}
		s, _ := startTLS(t, o, h)
		c := dialPlain(t, s.TLSAddr())
		c.send("GET / HTTP/1.1\r\n\r\n")
		c.want(o.NotTLS)
		c.wantEOF()
		testkit.Eventually(t, "all to be gone", func() bool { return s.Conns() == 0 })
		if h.opened.Load() != 0 || s.RefusedTLS() != 1 || !strings.Contains(log.String(), "like a TLS handshake") {
			t.Errorf("%d opened, %d refused; the log has %q", h.opened.Load(), s.RefusedTLS(), log.String())
		}
	})
}

// TestTLSShutdown: a handshake under way is cut, an established connection gets its answer.
func TestTLSShutdown(t *testing.T) {
	backendsAtOnce(t, func(t *testing.T, backend string) {
		h := &script{closeIdle: true}
		s, connect := startTLS(t, Options{Backend: backend}, h)
		shaking, err := net.Dial("tcp", s.TLSAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer shaking.Close()
		c := connect()
		sendText(t, c, "busy 100\n")
		testkit.Eventually(t, "both", func() bool { return s.Conns() == 2 && s.Loops()[0].Stats().BytesIn > 0 })
		down := make(chan error, 1)
		go func() { down <- s.Shutdown(context.Background()) }()
		wantText(t, c, "woken\n")
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("after the answer: %v", err)
		}
		_ = c.Close()
		if err := <-down; err != nil {
			t.Error(err)
		}
	})
}

// TestTLSShutdownAborts: a peer that neither reads nor leaves does not hold up a shutdown that has run out of time.
func TestTLSShutdownAborts(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		h := &script{}
		s, connect := startTLS(t, Options{Backend: backend, OutputMax: 64 << 20}, h)
		c := connect()
		sendText(t, c, "make 30000000\n")
		testkit.Eventually(t, "the request", func() bool { return s.Loops()[0].Stats().BytesOut > 0 })
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		defer cancel()
		if err := s.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

// corked is a client's socket that holds back the end of the handshake, to send it along with what follows.
type corked struct {
	net.Conn
	held []byte
}

func (c *corked) Write(p []byte) (int, error) {
	c.held = append(c.held, p...)
	return len(p), nil
}

func (c *corked) Read(p []byte) (int, error) {
	if len(c.held) > 0 {
		_, _ = c.Conn.Write(c.held) // if that fails, so does the read
		c.held = nil
	}
	return c.Conn.Read(p)
}

func (*corked) SetWriteDeadline(time.Time) error { return nil }

// A client's Finished comes last in TLS 1.3, and in TLS 1.2 when a session is resumed.
func TestRequestComesWithTheEndOfTheHandshake(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		s, _ := startTLS(t, Options{Backend: backend}, &script{})
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			config := &tls.Config{
				InsecureSkipVerify: true, MaxVersion: version, ClientSessionCache: tls.NewLRUClientSessionCache(1),
			}
			for _, resumes := range []bool{false, true} {
				c := tls.Client(&corked{Conn: dialPlain(t, s.TLSAddr()).TCPConn}, config)
				sendText(t, c, "hello\nlater x\n")
				testkit.Must(t, c.CloseWrite())
				got, err := io.ReadAll(c)
				if string(got) != "hello\nx\n" || err != nil || c.ConnectionState().DidResume != resumes {
					t.Errorf("%s, resumed %t: %q, %v", tls.VersionName(version), resumes, got, err)
				}
			}
		}
	})
}

// Without close_notify, the whole records are served, and nothing of the one that is cut.
func TestTruncatedTLS(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		h := &script{}
		s, _ := startTLS(t, Options{Backend: backend}, h)
		socket := dialPlain(t, s.TLSAddr())
		cork := &corked{Conn: socket.TCPConn}
		c := tls.Client(cork, &tls.Config{InsecureSkipVerify: true})
		sendText(t, c, "later x\n")
		sendText(t, c, "cut\n")
		socket.send(string(cork.held[:len(cork.held)-1]))
		testkit.Must(t, socket.stream.CloseWrite())
		cork.held = nil
		if got, err := io.ReadAll(c); string(got) != "x\n" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
		testkit.Must(t, h.closeErr(t, 1))
	})
}

func TestBadRecordGetsAnAlert(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		s, _ := startTLS(t, Options{Backend: backend}, &script{})
		c := dial(t, s)
		sendText(t, c.TCPConn, "\x17\x03\x03\x00\x20"+strings.Repeat("x", 32))
		if _, err := c.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "bad record MAC") {
			t.Error(err)
		}
	})
}

// Handshakes that compute at the same time would take the loops' processors. One that waits for its peer holds up none.
func TestHandshakesTakeTurns(t *testing.T) {
	var computing, most atomic.Int32
	config := serverTLS(t)
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		defer computing.Add(-1)
		for n := computing.Add(1); n > most.Load(); {
			most.Store(n)
		}
		time.Sleep(time.Millisecond)
		return nil, nil
	}
	s, connect := startTLS(t, Options{Backend: "evio", TLSConfig: config}, &script{})
	slots := cap(s.handshakes)
	for range slots {
		dialPlain(t, s.TLSAddr()).send("\x16\x03\x01\x00\x01\x01") // a whole record, with the start of a hello
	}
	var clients sync.WaitGroup
	for range 8 * slots {
		clients.Go(func() { connect() })
	}
	clients.Wait()
	if got := int(most.Load()); got == 0 || got > slots || s.RefusedTLS() > 0 {
		t.Errorf("%d handshakes at once, want at most %d; %d were refused", got, slots, s.RefusedTLS())
	}
}

// Behind the hellos of a burst that takes longer than HandshakeMs, no handshake at all would end in time.
func TestAnsweredHandshakeDoesNotQueueAgain(t *testing.T) {
	s, _ := startTLS(t, Options{Backend: "evio"}, &script{})
	takeAllTurns := func(tls.ConnectionState) error {
		for range cap(s.handshakes) {
			s.handshakes <- struct{}{}
		}
		return nil
	}
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: takeAllTurns}
	c, err := tls.Dial("tcp", s.TLSAddr().String(), config)
	testkit.Must(t, err)
	defer c.Close()
	sendText(t, c, "secure\n")
	wantText(t, c, "true\n")
}
