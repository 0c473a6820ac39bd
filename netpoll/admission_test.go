package netpoll

import (
	"bytes"
	"testing"

	"ayder/test/testkit"
)

// startFull runs a server whose one ordinary connection is taken. Its handler prefixes answers in the reserve.
func startFull(t *testing.T, backend string) (s *Server, holder *client) {
	s = start(t, Options{Backend: backend, ConnsMax: 1, ConnsReserve: 4}, &script{onData: func(c *Conn, b []byte) {
		if bytes.HasPrefix(b, []byte("hold")) {
			c.Hold(1)
		}
		if c.OverLimit() {
			c.Write([]byte("over "))
		}
	}})
	holder = dial(t, s)
	holder.send("hello\n")
	holder.want("hello\n")
	return s, holder
}

func TestIdlePeersCannotHoldTheReserve(t *testing.T) {
	transports(t, func(t *testing.T, backend string) {
		s, _ := startFull(t, backend)
		owed := dial(t, s)
		owed.send("hold\n")
		owed.want("over hold\n")
		addr := s.Addr()
		if s.TLSAddr() != nil {
			addr = s.TLSAddr() // these never shake hands
		}
		for range 10 {
			idle := dialPlain(t, addr)
			testkit.Eventually(t, "the idle peer has a place", func() bool { return s.ownedPlaces() == 2 })
			probe := dial(t, s)
			probe.send("probe\n")
			probe.want("over probe\n")
			if n, err := idle.Read(make([]byte, 1)); err == nil {
				t.Fatalf("an idle peer got %d bytes", n)
			}
			_ = probe.Close()
			testkit.Eventually(t, "only the one that is owed an answer is left", func() bool { return s.Conns() == 2 })
		}
		if l := s.ConnLimit(); l.Conns != 1 || l.Refused == 0 || l.ReachedAt == 0 {
			t.Errorf("the limit is %+v", l)
		}
	})
}

// ownedPlaces counts the places of the reserve whose connections could be closed.
func (s *Server) ownedPlaces() (n int) {
	s.admission.mu.Lock()
	defer s.admission.mu.Unlock()
	for _, p := range s.admission.places {
		if p.end != nil {
			n++
		}
	}
	return n
}

func TestAConnectionLeavesTheReserveWhenThereIsRoom(t *testing.T) {
	transports(t, func(t *testing.T, backend string) {
		s, holder := startFull(t, backend)
		c := dial(t, s)
		c.send("a\n")
		c.want("over a\n")
		_ = holder.Close()
		testkit.Eventually(t, "there is room", func() bool { return s.ConnLimit().Conns == 0 })
		c.send("b\n")
		c.want("b\n")
		if l := s.ConnLimit(); l.Conns != 1 || s.ownedPlaces() != 0 {
			t.Errorf("the limit is %+v, with %d in the reserve", l, s.ownedPlaces())
		}
	})
}
