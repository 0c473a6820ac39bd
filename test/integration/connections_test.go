package integration

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestManyConnectionsOpenedAndClosed(t *testing.T) {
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

// At the limit of connections those that the server has are served, and when one ends another gets its place.
func TestConnectionLimit(t *testing.T) {
	t.Parallel()
	const limit = 20
	s := servertest.Start(t, servertest.Options{Args: []string{fmt.Sprint("--conns=", limit)}})
	var kept []*testkit.Client
	for len(kept) <= limit {
		c := s.Connect(t)
		if _, err := c.Get("/health"); err != nil {
			break
		}
		kept = append(kept, c)
	}
	if len(kept) == 0 || len(kept) > limit {
		t.Errorf("%d connections are served, the limit is %d", len(kept), limit)
	}
	for _, c := range kept {
		c.MustDo(t, "GET", "/health", "")
		c.Close()
	}
	testkit.Eventually(t, "a new connection is served", func() bool { return testkit.Ready(s.Addr) })
}
