package servertest

import (
	"errors"
	"fmt"
	"time"

	"ayder/aof/aoftest"
	"ayder/test/testkit"
	"ayder/test/testkit/simnet"
)

// Stop does what SIGTERM does, and waits for the end.
func (s *Server) Stop() error {
	s.mu.Lock()
	n, alive := s.node, s.alive()
	if alive {
		n.stopping = true
	}
	for _, c := range s.clients {
		c.Close()
	}
	s.clients = nil
	s.mu.Unlock()
	if !alive {
		return errors.New("the server has ended already")
	}
	go n.Stop()
	err := n.wait()
	if n.host != nil {
		n.host.Kill()
	}
	return errors.Join(err, n.err)
}

// Kill does what kill -9 does: everything that was written stays, and nothing more reaches the backup. Killing a node
// that has ended is fine.
func (s *Server) Kill() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kill()
}

func (s *Server) kill() error { return s.end((*simnet.Host).Kill, (*aoftest.MemFS).Kill) }

// PowerCut is harsher than Kill: of what was not synced, any sectors are lost, and the other nodes hear nothing.
func (s *Server) PowerCut() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end((*simnet.Host).PowerOff, (*aoftest.MemFS).Crash)
}

// end ends the node as if in one instant. Goroutines cannot be killed, and Raft panics if its disk vanishes, so the
// node is first cut off from everybody. The machine then continues with a copy of the disk, and the node winds down on
// the original, which nobody will look at again. Until the copy is made, writes in flight are held, so that the end
// comes in the middle of them.
func (s *Server) end(cut func(*simnet.Host), lose func(*aoftest.MemFS)) error {
	n, disk := s.node, s.disk
	if !s.alive() {
		lose(disk)
		return nil
	}
	disk.Pace(n.holdWrites())
	n.killed.Store(true)
	s.leaders.remove(n)
	if n.host != nil {
		cut(n.host)
	}
	n.Abort()
	if !s.over { // after the test, nobody looks at the copy either
		s.disk = disk.Clone()
		lose(s.disk)
	}
	close(n.isolated)
	return n.wait()
}

// syncsHeldMax bounds how long an end holds syncs. It waits for the loops, and a loop that saves a jump of the clock
// waits for its syncs. If they go on, the end merely comes a little later.
const syncsHeldMax = 250 * time.Millisecond

// holdWrites returns a pace for the disk of a node that is about to be isolated.
func (n *node) holdWrites() func(bytes int) {
	syncsFrom := time.Now().Add(syncsHeldMax)
	return func(bytes int) {
		var released <-chan time.Time
		if bytes == 0 {
			released = time.After(time.Until(syncsFrom))
		}
		select {
		case <-n.isolated:
		case <-released:
		}
	}
}

func (n *node) wait() error {
	select {
	case <-n.done:
		return nil
	case <-time.After(testkit.HangGuard):
		return fmt.Errorf("the server still runs after %v", testkit.HangGuard)
	}
}

// exit is server.Options.Fatal. Like restart, it must not wait for the node's end, which waits for the caller.
func (s *Server) exit(n *node, cause error) {
	if n.leaving.Swap(true) {
		return
	}
	n.logger.Error("fatal cluster error, shutting down", "error", cause)
	go s.replace(n, false)
}

// restart is server.Options.Restart. It returns only once the node is cut off.
func (s *Server) restart(n *node) error {
	if !n.leaving.Swap(true) {
		go s.replace(n, true)
	}
	select {
	case <-n.isolated:
	case <-n.done:
	}
	return errors.New("the node has been restarted")
}

// replace kills a node that has asked for it, unless the test was quicker, and may start the next one.
func (s *Server) replace(n *node, again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node != n || !s.alive() {
		return
	}
	err := s.kill()
	if err == nil && again && !n.stopping {
		err = s.launch()
	}
	if err != nil {
		fmt.Fprintln(&s.log, "ayder:", err)
	}
}
