package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"ayder/test/testkit/audit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// testbed is the cluster under test, whose nodes are started and ended from several goroutines. A process that exits on
// its own is a fault.
type testbed struct {
	*cluster.Cluster
	nodes  []*node
	faults *audit.Faults
	bin    string // that nodes are upgraded to
}

// node is one member. Its lock is held while it is started and ended.
type node struct {
	*cluster.Node
	mu   sync.Mutex
	up   bool            // it was started, and we have not ended it
	said strings.Builder // by the processes before
}

// newTestbed prepares nodes that are not started yet.
func newTestbed(o *options, f *audit.Faults) (c *testbed, err error) {
	c = &testbed{faults: f, bin: o.Bin}
	c.Cluster, err = cluster.New(o.nodes, proc.Options{
		Bin: cmp.Or(o.from, o.Bin), Dir: o.Dir, Backend: o.backend, Args: append([]string{"--dev"}, o.args...),
		Env: []string{fmt.Sprintf("RF_HA_WRITE_CONCERN=%d", o.nodes/2+1), "RF_COMMIT_TIMEOUT_MS=" + commitTimeout},
	})
	if err != nil {
		return nil, err
	}
	for _, n := range c.Nodes {
		c.nodes = append(c.nodes, &node{Node: n})
	}
	return c, nil
}

// name is a node's id.
func name(node int) string { return "n" + strconv.Itoa(node+1) }

// start starts a node that is down, or has not run yet.
func (c *testbed) start(number int) error {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.up {
		return nil
	}
	if err := c.Launch(n.Node); err != nil {
		return err
	}
	n.up = true
	return nil
}

// upgrade gives a node the new program for its next start.
func (c *testbed) upgrade(number int) {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	n.Options.Bin = c.bin
}

// kill ends a node at once.
func (c *testbed) kill(number int) error {
	return c.end(number, func(s *proc.Server) error { return s.Kill() })
}

// stop asks a node to end, which it must do in time, and with success unless it has not begun to serve.
func (c *testbed) stop(number int) error {
	return c.end(number, func(s *proc.Server) error {
		code, err := s.Terminate(stopWait)
		if began := strings.Contains(s.Log(), "msg=serving"); (err != nil || code != 0) && began {
			c.faults.Addf("%s was asked to stop: exit status %d, %v\n%s", name(number), code, err, tail(s.Log()))
		}
		return s.Kill()
	})
}

func (c *testbed) end(number int, how func(*proc.Server) error) error {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.up {
		return nil
	}
	if !n.Running() {
		c.faults.Addf("%s ended by itself:\n%s", name(number), tail(n.Server.Log()))
	}
	n.up = false
	err := how(n.Process())
	fmt.Fprintf(&n.said, "%s\n", n.Server.Log())
	if errors.Is(err, proc.ErrBug) { // which is no reason not to judge what it did
		c.faults.Addf("%s: %v:\n%s", name(number), proc.ErrBug, tail(n.Server.Log()))
		return nil
	}
	return err
}

// revive starts a node that has ended by itself: what it did before is still to be judged.
func (c *testbed) revive(number int) error {
	n := c.nodes[number]
	n.mu.Lock()
	alive := !n.up || n.Running()
	n.mu.Unlock()
	if alive {
		return nil
	}
	return errors.Join(c.kill(number), c.start(number))
}

// signal sends a signal to a node that runs.
func (c *testbed) signal(number int, sig syscall.Signal) error {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.up {
		return nil
	}
	return n.Process().SignalIfAlive(sig)
}

// each runs f for every node, all at once.
func (c *testbed) each(f func(number int) error) error {
	errs := make([]error, len(c.nodes))
	var running sync.WaitGroup
	for i := range c.nodes {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// leader is the node that leads, -1 without one.
func (c *testbed) leader() int {
	leader, _ := c.FindLeader(leaderWait)
	return slices.Index(c.Nodes, leader)
}

// logs writes what the nodes have said.
func (c *testbed) logs(dir string) error {
	return c.each(func(number int) error {
		n := c.nodes[number]
		n.mu.Lock()
		defer n.mu.Unlock()
		text := n.said.String()
		if n.up {
			text += n.Server.Log()
		}
		return os.WriteFile(filepath.Join(dir, name(number)+".log"), []byte(text), 0o644)
	})
}

// tail is the end of a log.
func tail(log string) string {
	if len(log) > logTailBytes {
		log = "…" + log[len(log)-logTailBytes:]
	}
	return log
}

// say prints a line with the time since the beginning.
func say(out io.Writer, began time.Time, format string, args ...any) {
	fmt.Fprintf(out, "%7.2fs "+format+"\n", append([]any{time.Since(began).Seconds()}, args...)...)
}
