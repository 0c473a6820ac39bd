package api

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/plain"
	"ayder/broker"
	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/clock"
	"ayder/internal/congestion"
	"ayder/internal/metrics"
	"ayder/internal/uring"
	"ayder/netpoll"
	"ayder/test/testkit"
)

var waitFor = testkit.Eventually

// Limits that other packages keep to themselves, as clients meet them.
const (
	changesMax       = 16
	kvExpireTurn     = 200
	ndjsonLinesMax   = 1_000_000
	nodeIDBytesMax   = 128
	notifyPerTurn    = 64
	pageEndBytes     = 126
	queriesPerWorker = 4
	queriesQueuedMax = 32
	readyLagMax      = 10_000
	scanPageMessages = 1024
	scanTurnMessages = 256
	selfCallsMax     = 64
	sessionMsDefault = 10_000
	textBytesMax     = 1 << 20
	textBytesSmall   = 4 << 10
)

// readers is how many goroutines read from the disk.
func (f *fixture) readers() int {
	return max(4, cmp.Or(f.broker.Options().QueryWorkers, broker.QueryWorkersFor(runtime.GOMAXPROCS(0))))
}

type (
	memLog        = brokertest.Log
	brokerOptions = broker.Options
)

// settings are what a test may change of its server and its broker.
type settings struct {
	Options
	brokerOptions
	Shards int // 0: one for each loop up to three, so that a fourth owns none
}

// The parallel tests mostly wait for timers, so more of them may run at once than there are cores.
func TestMain(m *testing.M) {
	if !testkit.Race { // which multiplies the memory
		debug.SetGCPercent(400) // as in the server: at 100, the tests' small heap is collected all the time
	}
	testkit.RunAtOnce(16)
	m.Run()
}

var (
	noUring    = uring.Probe()
	isParallel sync.Map // by *testing.T, once that is decided
)

// parallel lets a test run beside the others unless it is serial, and reports whether it does. Every test that starts a
// fixture gets here.
func parallel(tb testing.TB) bool {
	t, ok := tb.(*testing.T)
	if !ok {
		return false
	}
	is, decided := isParallel.LoadOrStore(t, true)
	if !decided {
		t.Parallel()
	}
	return is.(bool)
}

// serial keeps other tests from running beside this one.
func serial(t *testing.T) { isParallel.Store(t, false) }

// ownProcess is testkit.OwnProcess for a test that may run beside the others.
func ownProcess(t *testing.T) bool {
	t.Helper()
	parallel(t)
	return testkit.OwnProcess(t)
}

// stoppedClock stands still until the test advances it, so nothing expires because the machine is slow.
type stoppedClock struct {
	clock.System
	began  time.Time
	passed atomic.Int64
}

func (c *stoppedClock) Now() time.Time {
	wall, _ := c.Read()
	return wall
}

func (c *stoppedClock) Read() (time.Time, time.Duration) {
	passed := time.Duration(c.passed.Load())
	return c.began.Add(passed), passed
}

// stopClock gives a fixture a stoppedClock.
func stopClock(o *settings) { o.Clock = &stoppedClock{began: time.Now().Truncate(time.Millisecond)} }

func (f *fixture) clock() *stoppedClock { return f.broker.Options().Clock.(*stoppedClock) }

// advance lets d pass on a stopped clock, and fires the timers that are due by then.
func (f *fixture) advance(d time.Duration) {
	f.clock().passed.Add(int64(d))
	f.broker.AdvanceTimers(d)
}

// subtest is t.Run for a subtest that is parallel if its parent is.
func subtest(t *testing.T, name string, f func(*testing.T)) {
	inherited := parallel(t)
	t.Run(name, func(t *testing.T) {
		if !inherited {
			serial(t)
		}
		f(t)
	})
}

// fixture is a server on a free port with a memLog.
type fixture struct {
	t      testing.TB
	broker *broker.Broker
	log    *memLog
	server *Server
	net    *netpoll.Server
	url    string
	addr   string
	tls    *tls.Config // of the connections that dial opens; nil: plain ones
	served chan error
	front  *fixture // see routed

	// Requests of raw share a connection, which halves their cost, unless the test could tell.
	idle    chan rawConn
	noReuse atomic.Bool
}

// overTLS behind a backend's name has dial speak TLS.
const overTLS = "+tls"

// listen binds a port, and one for TLS if backend says so.
func (f *fixture) listen(backend string, o netpoll.Options) {
	f.t.Helper()
	if o.Backend, _ = strings.CutSuffix(backend, overTLS); o.Backend != backend {
		s := httptest.NewTLSServer(nil) // for its certificate
		s.Close()
		o.TLSAddr, o.TLSConfig = "127.0.0.1:0", &tls.Config{Certificates: s.TLS.Certificates}
		f.tls = &tls.Config{
			RootCAs: s.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs, ServerName: "example.com",
		}
	}
	var err error
	if f.net, err = netpoll.Listen(o, f.server); err != nil {
		f.t.Fatal(err)
	}
}

// eachBackend runs f on every backend that works here.
func eachBackend(t *testing.T, f func(t *testing.T, backend string)) {
	for _, b := range []string{"uring", "evio"} {
		subtest(t, b, func(t *testing.T) {
			if b == "uring" {
				readsOn(t)
			}
			f(t, b)
		})
	}
}

// readsOn is the backend that goes on reading from a connection that is owed answers: evio leaves
// the bytes with the kernel, so there only what came in one segment overtakes a commit.
func readsOn(t testing.TB) string {
	t.Helper()
	if noUring != nil {
		t.Skip("io_uring cannot be used here: ", noUring)
	}
	return "uring"
}

func newFixture(t testing.TB, backend string, change ...func(*settings)) *fixture {
	t.Helper()
	parallel(t)
	log := &memLog{}
	exposition, err := metrics.NewExposition(metrics.Build{Version: "test"}, true)
	if err != nil {
		t.Fatal(err)
	}
	tokens, err := auth.Parse("dev:reader@read:writer@write/allowed.")
	if err != nil {
		t.Fatal(err)
	}
	o := settings{}
	o.Options = Options{
		Options: plain.Options{Exposition: exposition, Observe: func(*metrics.Sample) {}, Backup: oneFile{}},
		Tokens:  auth.NewHolder(tokens), HTTP: httpparse.DefaultLimits(), ServerTiming: true,
		HeaderNs: int64(30 * time.Second), IdleNs: int64(testkit.HangGuard),
	}
	o.Storage = noStorage{}
	o.Erase = eraseNothing
	o.Push, o.Links = idleRunners(t)
	o.Tiers = idleTiers()
	o.brokerOptions = broker.Options{
		NewReader: func() broker.Reader { return log },
		OpenLog:   func(l *netpoll.Loop, _ func()) (broker.Log, error) { return log.Writer(l), nil },
		Logger:    slog.New(slog.DiscardHandler), Window: congestion.New(2, 2),
		CommitTimeoutNs:   int64(30 * time.Second),
		DefaultPartitions: 8, AutoCreate: true, Loops: 1,
	}
	for _, c := range change {
		c(&o)
	}
	if o.Loops > 1 && backend == "auto" {
		backend = readsOn(t) // evio has one loop
	}
	if o.Engine == nil {
		o.Engine = engine.New(engine.Config{Shards: cmp.Or(o.Shards, min(o.Loops, 3))})
	}
	o.FrameBytesMax = cmp.Or(o.FrameBytesMax, FrameBytesMax(o.HTTP.BodyMax, o.HTTP.HeadMax))
	b, behind := broker.New(o.brokerOptions), routed && o.Router == nil && o.Cluster == nil
	if behind {
		o.Router = newRouter(t, &o, "main", "127.0.0.1:1") // which nothing connects to
	}
	if o.Router != nil {
		testkit.Must(t, o.Router.Attach(b))
	}
	f := &fixture{t: t, log: log, broker: b, server: NewServer(b, o.Options), served: make(chan error, 1)}
	f.idle = make(chan rawConn, 1)
	f.noReuse.Store(o.Loops > 1 || o.IdleNs < int64(testkit.HangGuard)) // new connections go to each loop in turn
	f.listen(backend, netpoll.Options{Addr: "127.0.0.1:0", Loops: o.Loops, InputMax: 17 << 20, Logger: o.Logger})
	go func() { f.served <- f.net.Serve() }()
	cleanup(t, func() {
		log.Release()
		f.endReuse()
		if err := f.stop(); err != nil {
			t.Error(err)
		}
		f.mustHoldNoMemory()
	})
	f.addr, f.url = f.net.Addr().String(), "http://"+f.net.Addr().String()
	f.awaitLoops() // tests look at the loops
	if behind {
		f.startFront(backend)
	}
	return f
}

// cleanup is t.Cleanup for a function that refers to a fixture. Package testing keeps the functions of parallel tests
// until the last test has ended, and the fixtures would add up to a gigabyte.
func cleanup(t testing.TB, f func()) {
	t.Cleanup(func() {
		f()
		f = nil
	})
}

func (f *fixture) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = f.net.Shutdown(ctx)
	return <-f.served
}

// rawConn is a connection that raw uses.
type rawConn struct {
	net.Conn
	responses *bufio.Reader
}

// endReuse closes the connection that raw has left open, and gives each later request its own.
func (f *fixture) endReuse() {
	f.noReuse.Store(true)
	select {
	case c := <-f.idle:
		_ = c.Close()
	default:
	}
}

// roundTrip sends req on the idle connection, or on a new one, and reads the whole response.
func (f *fixture) roundTrip(req *http.Request) (resp *http.Response, body []byte, err error) {
	if f.goesThroughFront(req) {
		return f.front.roundTrip(req)
	}
	var c rawConn
	select {
	case c = <-f.idle:
	default:
		if c.Conn, err = net.Dial("tcp", f.addr); err != nil {
			return nil, nil, err
		}
		c.responses = bufio.NewReader(c)
	}
	_ = c.SetDeadline(time.Now().Add(testkit.HangGuard))
	req.Close = f.noReuse.Load()
	sendErr := req.Write(c) // the server may refuse a body before it has all of it
	if resp, err = http.ReadResponse(c.responses, req); err == nil {
		body, err = io.ReadAll(resp.Body)
	}
	if err == nil && sendErr == nil && !resp.Close {
		select {
		case f.idle <- c:
			return resp, body, nil
		default:
		}
	}
	_ = c.Close()
	return resp, body, err
}

// call makes one request and decodes the JSON answer.
func (f *fixture) call(method, path, body string, header ...string) (int, map[string]any) {
	f.t.Helper()
	status, text, _ := f.raw(method, path, body, header...)
	var m map[string]any
	if len(text) > 0 {
		if err := json.Unmarshal(text, &m); err != nil {
			f.t.Fatalf("%s %s: %d, not JSON: %v\n%s", method, path, status, err, text)
		}
	}
	return status, m
}

// expect makes a call that must be answered with this status, and decodes the answer.
func (f *fixture) expect(status int, method, path, body string, header ...string) map[string]any {
	f.t.Helper()
	got, m := f.call(method, path, body, header...)
	if got != status {
		f.t.Fatalf("%s %s: %d %v, want %d", method, path, got, m, status)
	}
	return m
}

// decode makes a call that must be answered with 200, and decodes the answer into v.
func (f *fixture) decode(v any, method, path, body string) {
	f.t.Helper()
	status, text, _ := f.raw(method, path, body)
	if err := json.Unmarshal(text, v); err != nil || status != 200 {
		f.t.Fatalf("%s %s %.200s: %d %.300s %v", method, path, body, status, text, err)
	}
}

// newRequest returns a request with the dev token. header holds names and values in turn.
func (f *fixture) newRequest(method, path, body string, header ...string) *http.Request {
	f.t.Helper()
	req, err := http.NewRequest(method, f.url+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer dev")
	if strings.HasPrefix(body, `{"specversion":`) {
		req.Header.Set("Content-Type", cloudType) // unless it says something else
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	return req
}

func (f *fixture) raw(method, path, body string, header ...string) (int, []byte, http.Header) {
	f.t.Helper()
	resp, text, err := f.roundTrip(f.newRequest(method, path, body, header...))
	if err != nil {
		f.t.Fatalf("%s %.200s: %v", method, path, err)
	}
	if to, err := resp.Location(); err == nil && resp.StatusCode/100 == 3 && to.Host == f.addr {
		return f.raw(method, to.RequestURI(), body, header...)
	}
	return resp.StatusCode, text, resp.Header
}

// create makes the topic t. A server that a test gives little time for commits may answer 504 before it is there, on a
// machine with other work: then it is asked again.
func (f *fixture) create(partitions int) {
	f.t.Helper()
	waitFor(f.t, "the topic", func() bool {
		status, m := f.call("POST", "/broker/topics", fmt.Sprintf(`{"name":"t","partitions":%d}`, partitions))
		if status != 201 && status != 200 && status != 504 {
			f.t.Fatal(status, m)
		}
		return status != 504
	})
}

// dial opens a connection for requests written by hand.
func (f *fixture) dial() (net.Conn, *bufio.Reader) {
	f.t.Helper()
	f.endReuse() // such a test may count connections
	var c net.Conn
	var err error
	if f.tls != nil {
		c, err = tls.Dial("tcp", f.net.TLSAddr().String(), f.tls)
	} else {
		c, err = net.Dial("tcp", f.addr)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(testkit.HangGuard))
	return c, bufio.NewReader(c)
}

// answer reads the next answer to a request with this method.
func answer(t testing.TB, r *bufio.Reader, method string) (int, string) {
	t.Helper()
	resp, err := http.ReadResponse(r, &http.Request{Method: method})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// readHead reads the head of the next answer, to a request with this method, and passes over its body.
func readHead(t *testing.T, r *bufio.Reader, method string) string {
	t.Helper()
	var head strings.Builder
	length := 0
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			t.Fatalf("after %q: %v", head.String(), err)
		}
		head.WriteString(line)
		if v, ok := strings.CutPrefix(line, "Content-Length: "); ok && method != "HEAD" {
			if length, err = strconv.Atoi(strings.TrimSpace(v)); err != nil {
				t.Fatal(err)
			}
		}
		if line == "\r\n" {
			break
		}
	}
	if _, err := r.Discard(length); err != nil {
		t.Fatalf("the body of %q: %v", head.String(), err)
	}
	return head.String()
}

func post(path, body string) string {
	return "POST " + path + " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\nContent-Length: " +
		strconv.Itoa(len(body)) + "\r\n\r\n" + body
}

func get(path string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\n\r\n"
}
