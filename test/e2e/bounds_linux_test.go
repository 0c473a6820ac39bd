package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// Clients that are slow, many, greedy or rude. Each test states how much memory the server may hold
// while they are there, prints what it held, and has another client served all the while.

const mib = 1 << 20

// memory prints what the server holds and fails beyond the bound, which is in bytes of peak RSS.
func memory(t *testing.T, s *proc.Server, when string, bound int64) proc.Usage {
	t.Helper()
	u, err := proc.UsageOf(s.Pid())
	testkit.Must(t, err)
	t.Logf("%s: %s (bound %d MiB)", when, u, bound/mib)
	if u.RSSPeak > bound {
		t.Errorf("%s: the server held %s, more than %d MiB", when, u, bound/mib)
	}
	return u
}

// bystander is a client that must be served while others misbehave. Stop it to learn how often it was.
func bystander(t *testing.T, s *proc.Server) (stop func()) {
	t.Helper()
	c := s.Connect(t)
	end, served := make(chan struct{}), make(chan int)
	var fault error
	go func() {
		n := 0
		defer func() { served <- n }()
		for {
			if _, fault = c.Produce("bystander", 0, testkit.Counted(n, 100)); fault != nil {
				return
			}
			n++
			select {
			case <-end:
				return
			default:
			}
		}
	}()
	return func() {
		close(end)
		n := <-served
		if fault != nil {
			t.Error("another client is not served: ", fault)
		}
		t.Logf("meanwhile another client's %d produces were answered", n)
	}
}

// Readers that ask for the largest pages, many at a time, and never read. A connection may owe one page
// beyond its output limit; everything else waits in the client's own pipeline.
func TestSlowReadersCostABoundedAmount(t *testing.T) {
	testkit.Slow(t)
	const (
		readers  = 8
		requests = 200
		count    = 64
		size     = 400_000
	)
	// The tail, the page being made for each reader (16 MiB, a third more as base64, and as much again while it
	// grows), and what a server holds anyway.
	const bound = 32*mib + readers*2*24*mib + 160*mib
	eachBackend(t, func(t *testing.T, o proc.Options) {
		o.DefaultSizes, o.Args = true, []string{"--tail-bytes", "32MiB"}
		s := proc.Run(t, o)
		c := s.Connect(t)
		for i := range count {
			c.MustProduce(t, "wide", 0, testkit.Counted(i, size))
		}
		memory(t, s, "before", bound)
		stop := bystander(t, s)
		var slow []*testkit.Client
		for range readers {
			r := s.Connect(t)
			var all []byte
			for range requests {
				all = r.AppendRequest(all, "GET",
					"/broker/consume/wide/g/0?offset=0&limit=1000&max_bytes=16777216&encoding=b64", nil)
			}
			testkit.Must(t, r.Send(all))
			slow = append(slow, r)
		}
		steady(t, s)
		stop()
		when := fmt.Sprintf("with %d readers that ask for %d pages of 16 MiB each and do not read", readers, requests)
		memory(t, s, when, bound)
		mustReadSlowly(t, slow[0], count)
		mustServe(t, s)
	})
}

// steady waits until the server's memory hardly grows any more; what the bystander stores makes it grow a
// little.
func steady(t *testing.T, s *proc.Server) {
	t.Helper()
	last := proc.Usage{}
	for range 100 {
		u, err := proc.UsageOf(s.Pid())
		testkit.Must(t, err)
		if u.RSSPeak-last.RSSPeak < 4*mib {
			return
		}
		last = u
		time.Sleep(300 * time.Millisecond)
	}
}

// mustReadSlowly shows that a reader that wakes up gets its answers after all, whole.
func mustReadSlowly(t *testing.T, c *testkit.Client, count int) {
	t.Helper()
	for range 3 {
		r, err := c.Receive("GET")
		if err != nil || r.Status != 200 {
			t.Fatalf("%s, %v", r.String(), err)
		}
		var p testkit.Page
		if err := r.JSON(&p); err != nil || p.Count == 0 || p.Count > count {
			t.Fatalf("a page of %d messages, %v", p.Count, err)
		}
	}
}

// Clients that break the rules leave nothing behind: no message, and no memory.
func TestRudeClientsCostABoundedAmount(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, misbehave := range map[string]func(*testing.T, *proc.Server){
		"gigabytes": uploadGigabytes, "half-open heads": leaveHeadsOpen, "resets": resetInTheMiddle,
	} {
		t.Run(name, func(t *testing.T) {
			eachBackend(t, func(t *testing.T, o proc.Options) {
				o.DefaultSizes = true
				if name == "half-open heads" {
					o.Args = []string{"--head-timeout", "1s"}
				}
				s := proc.Run(t, o)
				stop := bystander(t, s)
				misbehave(t, s)
				stop()
				memory(t, s, "afterwards", 300*mib)
				r, err := s.Connect(t).Get("/broker/consume/rude/g/0?offset=0")
				if err != nil || (r.Status != 404 && !strings.Contains(string(r.Body), `"count":0`)) {
					t.Errorf("something was appended: %s, %v", &r, err)
				}
				mustServe(t, s)
			})
		})
	}
}

// A body that is far too long is refused when its head, or the chunk that makes it too long, is there.
func uploadGigabytes(t *testing.T, s *proc.Server) {
	for _, head := range []string{
		"Content-Length: 1073741824\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n",
		"Content-Length: 1073741824\r\nExpect: 100-continue\r\n\r\n",
	} {
		for range 4 {
			if accepted, status := upload(t, s, head); status != 413 || accepted > 64*mib {
				t.Errorf("%q: status %d after %d bytes", head, status, accepted)
			}
		}
	}
}

// upload sends lines until the server answers or breaks off, and returns how many bytes it took.
func upload(t *testing.T, s *proc.Server, head string) (accepted int64, status int) {
	t.Helper()
	c := s.Connect(t)
	defer c.Close()
	testkit.Must(t, c.Send([]byte("POST /broker/topics/rude/produce-ndjson?partition=0 HTTP/1.1\r\n"+c.Header+head)))
	piece := bytes.Repeat([]byte(`"`+strings.Repeat("x", 1021)+`"`+"\n"), 64)
	if strings.Contains(head, "chunked") {
		piece = append(fmt.Appendf(nil, "%x\r\n", len(piece)), append(piece, '\r', '\n')...)
	}
	answered := make(chan testkit.Response, 1)
	go func() {
		r, err := c.Receive("POST")
		if err != nil {
			t.Logf("no answer: %v", err)
		}
		answered <- r
	}()
	for accepted < 1<<30 {
		select {
		case r := <-answered:
			return accepted, r.Status
		default:
		}
		// A server may also stop reading; then the answer is there already.
		_ = c.Conn.SetWriteDeadline(time.Now().Add(5 * time.Second))
		if _, err := c.Conn.Write(piece); err != nil {
			break
		}
		accepted += int64(len(piece))
	}
	return accepted, (<-answered).Status
}

// Heads that begin and never end are answered 408, all of them, and nobody waits for them.
func leaveHeadsOpen(t *testing.T, s *proc.Server) {
	const count = 300
	var half []*testkit.Client
	for i := range count {
		c := s.Connect(t)
		head := "GET /health HTTP/1.1\r\n" + c.Header + "X-Long: " + strings.Repeat("x", 100*i)
		testkit.Must(t, c.Send([]byte(head[:1+i*(len(head)-1)/count])))
		half = append(half, c)
	}
	for i, c := range half {
		r, err := c.Receive("GET")
		if err != nil || r.Status != 408 || r.Header.Get("Connection") != "close" {
			t.Fatalf("head %d: %s, %v", i, r.String(), err)
		}
		if _, err := c.Receive("GET"); !errors.Is(err, io.EOF) {
			t.Fatalf("head %d: the connection is not closed: %v", i, err)
		}
	}
}

// Connections are reset at every point of a request.
func resetInTheMiddle(t *testing.T, s *proc.Server) {
	const count = 400
	for i := range count {
		c := s.Connect(t)
		request := c.AppendRequest(nil, "POST", "/broker/topics/rude/produce?partition=0", testkit.Counted(i, 200_000))
		testkit.Must(t, c.Send(request[:1+i*(len(request)-2)/count]))
		testkit.Must(t, c.Conn.SetLinger(0))
		c.Close()
	}
}

// Ten thousand connections are idle at first. Then they wait for a message, each in a long poll or a stream, and all of
// them get it. They are made in this process, which therefore needs as many descriptors as the server.
func TestTenThousandConnections(t *testing.T) {
	testkit.Slow(t)
	files, err := proc.RaiseFiles(25_000)
	testkit.Must(t, err)
	count := min(10_000, int64(files)*3/4-500)
	for _, backend := range proc.Backends(t) {
		t.Run(backend, func(t *testing.T) {
			// The bounds are for one loop. A long poll that waits on another loop keeps its forwarded request too.
			o := proc.Options{Backend: backend, DefaultSizes: true, Args: []string{"--loops=1"}}
			idleAndWait(t, proc.Run(t, o), count)
		})
	}
}

func idleAndWait(t *testing.T, s *proc.Server, count int64) {
	const bound, consume = 400 * mib, "GET /broker/consume/live/readers/0"
	k := s.Connect(t)
	k.MustProduce(t, "live", 1, []byte("creates the topic"))
	before := memory(t, s, "before", bound).RSS
	conns := make([]leanConn, count)
	for i := range conns {
		c, err := net.Dial("tcp", s.Addr)
		testkit.Must(t, err)
		defer c.Close()
		conns[i] = leanConn{t, c, bufio.NewReaderSize(c, 512), k.Header}
		if i%2 == 0 { // the others have said nothing at all
			conns[i].ask("GET /health", "", `{"ok":true}`)
		}
	}
	mustServe(t, s)
	for i := 1; i < len(conns); i += 2 {
		conns[i].ask("GET /health", "", `{"ok":true}`)
	}
	idle := memory(t, s, fmt.Sprintf("with %d idle connections", count), bound).RSS
	if idle-before > count*8<<10+32*mib {
		t.Errorf("%d idle connections cost %d bytes", count, idle-before)
	}
	for i, c := range conns {
		if i%2 == 0 {
			c.send(consume+"?wait_ms=30000", "")
		} else {
			c.ask(consume, "Accept: text/event-stream\r\n", "retry: 1000")
		}
	}
	waiting := memory(t, s, "while they wait", bound).RSS // all streams are open; of the long polls nearly all wait
	if each := (waiting - idle) / count; each > 2<<10 {   // of a heap whose collector is in no hurry
		t.Errorf("waiting costs %d bytes each", each)
	}
	s.Connect(t).MustProduce(t, "live", 0, []byte("for all")) // on a slow machine k has timed out
	for _, c := range conns {
		const message, endOfPage = `"value":"for all"`, `"truncated":false}` + "\n"
		for c.readUntil(message, endOfPage) != message { // the page is empty because its time was up
			c.send(consume, "")
		}
	}
}

// leanConn is a client of which a test can afford thousands, and which can read a part of a response.
type leanConn struct {
	t      *testing.T
	conn   net.Conn
	r      *bufio.Reader
	header string
}

func (c leanConn) send(call, header string) {
	_, err := io.WriteString(c.conn, call+" HTTP/1.1\r\n"+c.header+header+"\r\n")
	testkit.Must(c.t, err)
}

func (c leanConn) ask(call, header, want string) {
	c.send(call, header)
	c.readUntil(want)
}

// readUntil reads until one of the texts has come, and returns it.
func (c leanConn) readUntil(texts ...string) string {
	for all := (&strings.Builder{}); ; {
		b, err := c.r.ReadByte()
		if err != nil {
			c.t.Fatalf("instead of %q: %q, %v", texts, all, err)
		}
		all.WriteByte(b)
		for _, text := range texts {
			if strings.HasSuffix(all.String(), text) {
				return text
			}
		}
	}
}

// A server that runs out of descriptors must not spin and must recover.
func TestOutOfDescriptors(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		o.Wrap = []string{"sh", "-c", `ulimit -n 400 && exec "$@"`, "sh"}
		s := proc.Run(t, o)
		first := s.Connect(t)
		first.MustProduce(t, "few", 0, []byte("x"))
		var many []*testkit.Client
		for range 800 {
			c, err := testkit.Dial(s.Addr)
			if err != nil {
				break
			}
			many = append(many, c)
		}
		first.MustDo(t, "GET", "/health", "")
		for _, c := range many {
			c.Close()
		}
		testkit.Eventually(t, "the server has seen that the others have ended", func() bool {
			r, err := testkit.Ask(s.Addr, "GET", "/metrics", nil)
			return err == nil && bytes.Contains(r.Body, []byte("\nayder_http_connections 2\n"))
		})
		mustServe(t, s)
	})
}
