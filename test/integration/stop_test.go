package integration

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
)

// A node that stops lets its clients finish. A request on a connection in use gets its response, and the last response
// says that it is the last.

// Every produce that was acknowledged is there afterwards, and nobody waits for connections that are idle.
func TestStopDrainsAndRestartFindsEverything(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		o.Args = []string{"--shutdown-timeout", "10m"} // far beyond the guard: idle connections must not use it up
		s := servertest.Start(t, o)
		for range 5 {
			if r, err := testkit.Connect(t, s.Addr).Get("/health"); err != nil || r.Status != 200 {
				t.Fatal(&r, err)
			}
		}
		var acked [8]atomic.Int64
		var running sync.WaitGroup
		for i := range acked {
			c := testkit.Connect(t, s.Addr)
			running.Go(func() {
				for ; ; acked[i].Add(1) {
					if _, err := c.Produce("drain", i, testkit.Counted(int(acked[i].Load()), 40)); err != nil {
						return
					}
				}
			})
		}
		for i := range acked {
			testkit.Eventually(t, "the load has begun", func() bool { return acked[i].Load() > 20 })
		}
		testkit.Must(t, s.Stop())
		running.Wait()
		s.Start()
		c := s.Connect(t)
		for i := range acked {
			for number := range int(acked[i].Load()) {
				c.MustFind(t, "drain", i, uint64(number), testkit.Counted(number, 40))
			}
		}
	})
}

func TestStopFinishesARequestThatHasBegun(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		s := servertest.Start(t, o)
		c, waiting := testkit.Connect(t, s.Addr), testkit.Connect(t, s.Addr)
		c.MustProduce(t, "drain", 0, []byte("first"))
		request := c.AppendRequest(nil, "POST", "/broker/topics/drain/produce?partition=0", []byte("second"))
		testkit.Must(t, c.Send(request[:len(request)-3]))
		poll := waiting.AppendRequest(nil, "GET", "/broker/consume/drain/g/0?offset=1&wait_ms=30000", nil)
		testkit.Must(t, waiting.Send(poll))
		for range 3 { // the server has seen both once it has responded to later requests
			_, err := testkit.Ask(s.Addr, "GET", "/health", nil)
			testkit.Must(t, err)
		}
		stopped := make(chan error, 1)
		go func() { stopped <- s.Stop() }()
		if r, err := waiting.Receive("GET"); err != nil || r.Status != 200 { // a loop that stops lets nobody wait
			t.Fatal(&r, err)
		}
		testkit.Must(t, c.Send(request[len(request)-3:]))
		if r, err := c.Receive("POST"); err != nil || r.Status != 200 || r.Header.Get("Connection") != "close" {
			t.Fatal(&r, r.Header, err)
		}
		waiting.Close()
		c.Close()
		testkit.Must(t, <-stopped)
		s.Start()
		s.Connect(t).MustFind(t, "drain", 0, 1, []byte("second"))
	})
}

// After the last response, the connection ends as TLS wants it.
func TestStopOverTLS(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		var addr string
		o.Args, addr = certstest.New(t).HTTPSFlags("server")
		s := servertest.Start(t, o)
		var running, begun sync.WaitGroup
		for i := range 4 {
			begun.Add(1)
			running.Go(func() {
				hasBegun := sync.OnceFunc(begun.Done)
				defer hasBegun()
				if err := produceOverTLS(addr, i, hasBegun); err != nil {
					t.Errorf("client %d: %v", i, err)
				}
			})
		}
		begun.Wait()
		testkit.Must(t, s.Stop())
		running.Wait()
	})
}

// produceOverTLS continues until a response says that it is the last, and then expects the end of the connection. It
// gives up if it was silent for so long that the server may have taken it for idle.
func produceOverTLS(addr string, partition int, begun func()) error {
	c, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(testkit.HangGuard)); err != nil {
		return err
	}
	r := bufio.NewReader(c)
	sent := time.Now()
	for number := 0; ; number++ {
		previous := sent
		sent = time.Now()
		_, err := fmt.Fprintf(c, "POST /broker/topics/tls/produce?partition=%d HTTP/1.1\r\nHost: x\r\n"+
			"%sContent-Length: 1\r\n\r\nx", partition, testkit.DevToken)
		silent := time.Since(previous)
		var response *http.Response
		if err == nil {
			response, err = http.ReadResponse(r, nil)
		}
		if err != nil {
			if silent > cluster.InUse {
				return nil
			}
			return fmt.Errorf("request %d, after %v: %w", number, silent, err)
		}
		if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != 200 {
			return fmt.Errorf("request %d: %s, %w", number, response.Status, err)
		}
		if response.Close {
			if _, err := r.ReadByte(); err != io.EOF {
				return fmt.Errorf("after the last response: %w", err)
			}
			return nil
		}
		if number == 20 {
			begun()
		}
	}
}

// Nodes are restarted one after the other, the leader included.
func TestRollingRestartBreaksNoRequest(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		if o.Backend == "evio" { // a former leader either forwards the last requests or redirects them
			o.Env = notForwarding.Env
		}
		c := startThree(t, o)
		load := c.Load("kept", 6)
		for range testkit.BriefOrLong(1, 5) {
			for _, n := range c.Nodes {
				load.More(5)
				c.Stop(n)
				load.More(5)
				c.Start(n)
			}
		}
		load.More(5)
		load.Stop()
		load.MustBeUnbroken()
	})
}
