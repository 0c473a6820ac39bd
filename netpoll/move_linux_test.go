package netpoll

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/test/testkit"
)

// wanderer echoes each line with its number, and moves to the next loop after each if it can.
type wanderer struct {
	parking
	moves atomic.Int64
}

func (w *wanderer) Start(*Loop)      {}
func (w *wanderer) BeforeWait(*Loop) {}

func (w *wanderer) Data(c *Conn, b []byte) (used int) {
	for !c.moving() {
		line, _, ok := bytes.Cut(b[used:], []byte("\n"))
		if !ok {
			break
		}
		used += len(line) + 1
		n, _ := c.Context.(int)
		c.Context = n + 1
		c.Write(fmt.Appendf(nil, "%d %s\n", n, line))
		loops := c.loop.srv.loops
		c.Move(loops[(c.loop.index+1)%len(loops)])
	}
	return used
}

func (w *wanderer) Close(_ *Conn, err error) {
	if errors.Is(err, ErrMoved) {
		w.moves.Add(1)
	}
}

// Input, output, the context and the peer's end of stream all come along.
func TestMoveLosesNothing(t *testing.T) {
	onBackend(t, BackendUring, moveLosesNothing)
	onBackend(t, BackendUring+overTLS, moveLosesNothing)
}

func moveLosesNothing(t *testing.T, backend string) {
	h := &wanderer{}
	s, err := listen(t, Options{Backend: backend, Loops: 3}, h)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve() }()
	const conns = 4
	var clients sync.WaitGroup
	for range conns {
		c := dial(t, s)
		clients.Go(func() {
			defer c.Close()
			var want []byte
			for i := range 500 {
				fmt.Fprintf(c, "line %d\n", i)
				want = fmt.Appendf(want, "%d line %d\n", i, i)
			}
			_ = c.stream.CloseWrite()
			if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d of %d bytes: %v", len(got), len(want), err)
			}
		})
	}
	clients.Wait()
	testkit.Eventually(t, "each connection is counted once", func() bool {
		var accepted, closed int64
		for _, l := range s.Loops() {
			st := l.Stats()
			accepted, closed = accepted+st.Accepted, closed+st.Closed
		}
		return accepted == conns && closed == conns && s.Conns() == 0
	})
	if err := errors.Join(s.Shutdown(t.Context()), <-served); err != nil {
		t.Error(err)
	}
	if h.moves.Load() < conns {
		t.Errorf("%d moves", h.moves.Load())
	}
}
