package integration

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestManyConnectionsOpenedAndClosed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		const workers = 8
		connections := testkit.BriefOrLong(800, 10_000)
		s := servertest.Start(t, o)
		var running sync.WaitGroup
		for w := range workers {
			running.Go(func() {
				for i := w; i < connections; i += workers {
					if err := openAndClose(s.Addr, i); err != nil {
						t.Errorf("connection %d: %v", i, err)
						return
					}
				}
			})
		}
		running.Wait()
		s.Connect(t).MustProduce(t, "t", 0, []byte("still here"))
	})
}

// openAndClose uses a connection in one of the ways that clients have: not at all, half a request,
// a request whose answer is not read, a whole exchange; closed with FIN or with RST.
func openAndClose(addr string, number int) error {
	c, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if number%8 >= 4 {
		err = c.Conn.SetLinger(0)
	}
	switch number % 4 {
	case 1:
		err = errors.Join(err, c.Send([]byte("POST /broker/topics/x/produce HTTP/1.1\r\nHost: x\r\nContent-Le")))
	case 2:
		err = errors.Join(err, c.Send(c.AppendRequest(nil, "GET", "/health", nil)))
	case 3:
		var r testkit.Response
		if r, err = c.Get("/health"); err == nil && r.Status != 200 {
			err = errors.New(r.String())
		}
	}
	return err
}

// A connection that has said nothing, or nothing since its last response, ends without a word.
func TestIdleTimeout(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--idle-timeout=1s", "--head-timeout=1s"}})
	silent, served := s.Connect(t), s.Connect(t)
	served.MustDo(t, "GET", "/health", "")
	for _, c := range []*testkit.Client{silent, served} {
		if r, err := c.Receive("GET"); !errors.Is(err, io.EOF) {
			t.Errorf("%s, %v; want the end of the connection", &r, err)
		}
	}
}

// At the limit of connections those that the server has are served, and so are probes. When one ends, another gets its
// place.
func TestConnectionLimit(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		const limit = 20
		o.Args = append(o.Args, fmt.Sprint("--conns=", limit))
		s := servertest.Start(t, o)
		var kept []*testkit.Client
		testkit.Eventually(t, "all connections are taken", func() bool {
			for len(kept) < limit {
				c := s.Connect(t)
				if r, err := c.Get("/broker/topics"); err != nil || r.Status != 200 {
					return false // one of the start has yet to close
				}
				kept = append(kept, c)
			}
			return true
		})
		for _, path := range []string{"/health", "/ready", "/leader", "/metrics_ha", "/admin/slow"} {
			c := s.Connect(t)
			c.MustDo(t, "GET", path, "")
			if r, err := c.Get(path); err == nil {
				t.Errorf("%s keeps its connection: %s", path, &r)
			}
		}
		for path, want := range map[string]string{
			"/admin/problems": `"connection_limit"`, "/metrics": "ayder_http_connections_max 20\n",
			"/admin/host": `"findings"`, "/broker/topics": `"overloaded"`, "/debug/pprof/profile": `"overloaded"`,
		} {
			testkit.Retry(t, func() error { // the checks of a node give up after two seconds
				if r, err := s.Connect(t).Get(path); err != nil || !strings.Contains(string(r.Body), want) {
					return fmt.Errorf("%s: %s, %v; want %s", path, &r, err, want)
				}
				return nil
			})
		}
		stream := s.Connect(t)
		stream.Header += "Accept: text/event-stream\r\n"
		if r, err := stream.Get("/broker/consume/a/g/0"); err == nil {
			t.Errorf("an EventSource would give up after %s", &r)
		}
		for _, c := range kept {
			c.MustDo(t, "GET", "/broker/topics", "")
			c.Close()
		}
		testkit.Eventually(t, "a new connection is served", func() bool {
			r, err := testkit.Ask(s.Addr, "GET", "/broker/topics", nil)
			return err == nil && r.Status == 200
		})
	})
}

// Balancers and the libraries go where /ready and /leader send them, so a node without room must not attract them.
func TestANodeAtItsLimitSendsClientsElsewhere(t *testing.T) {
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{Args: []string{"--conns=20"}})
	overLimit := func(path string) (r testkit.Response) {
		for leader := c.Leader(); ; { // a busy machine may bring an election between two calls
			conn, err := testkit.Dial(leader.Addr())
			testkit.Must(t, err)
			t.Cleanup(conn.Close)
			r, err = conn.Get(path)
			testkit.Must(t, err)
			if _, err := conn.Get("/health"); err != nil { // otherwise it has taken one of the places
				return r
			}
		}
	}
	for _, path := range []string{"/leader", "/ready", "/ready?ignore_full_disk=1"} {
		if r := overLimit(path); r.Status != 503 {
			t.Errorf("%s: %s", path, &r)
		}
	}
	testkit.Eventually(t, "/leader has the word that haproxy.cfg looks for", func() bool {
		return strings.Contains(string(overLimit("/leader").Body), "limit")
	})
	if r := overLimit("/health"); r.Status != 200 {
		t.Errorf("/health: %s", &r)
	}
	testkit.Eventually(t, "another node reports the limit, and only that", func() bool {
		overLimit("/health")
		r, err := c.Ask(c.Follower(), "GET", "/admin/problems", nil)
		return err == nil && strings.Contains(string(r.Body), `"connection_limit"`) &&
			!strings.Contains(string(r.Body), `"not_ready"`)
	})
}

// Load balancers must keep sending consumers and deletions to a server whose disk is full.
func TestReadyButForAFullDisk(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	s.Disk().SetSpace(0)
	testkit.Eventually(t, "the disk is full", func() bool {
		for range 10 {
			_, err := c.Post("/broker/topics/a/produce?partition=0", make([]byte, 100<<10))
			testkit.Must(t, err)
		}
		r, err := c.Get("/ready")
		return err == nil && strings.Contains(string(r.Body), "the disk is full")
	})
	c.MustDo(t, "GET", "/ready?ignore_full_disk=1", "")
}
