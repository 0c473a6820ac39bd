package main

import (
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

	"ayder/internal/testkit"
	"ayder/internal/testkit/audit"
	"ayder/internal/testkit/proc"
	"ayder/internal/testkit/throttle"
)

// cluster is the nodes under test. A process that exits on its own is a fault.
type cluster struct {
	net    network
	layout proc.Cluster
	slow   *throttle.Disks // nil: disks cannot be slowed here
	nodes  []*node
	faults *audit.Faults
}

// node is one member. Its lock is held while it is started and ended.
type node struct {
	options proc.Options
	address string

	mu     sync.Mutex
	server *proc.Server    // nil before the first start
	down   bool            // ended by us
	said   strings.Builder // by the processes before
}

// newCluster prepares nodes that are not started yet.
func newCluster(o *options, n network, slow *throttle.Disks, f *audit.Faults) *cluster {
	c := &cluster{net: n, slow: slow, faults: f}
	for i := range o.nodes {
		c.layout = append(c.layout, n.endpoint(i))
	}
	env := []string{fmt.Sprintf("RF_HA_WRITE_CONCERN=%d", o.nodes/2+1), "RF_COMMIT_TIMEOUT_MS=" + commitTimeout}
	for i, e := range c.layout {
		c.nodes = append(c.nodes, &node{address: e.Addr(), options: c.layout.Options(i, proc.Options{
			Bin: o.bin, Dir: o.dir, Backend: o.backend, Env: env, Wrap: n.wrap(i),
			Args: append([]string{"--dev"}, o.argsOf(i)...),
		})})
	}
	return c
}

// argsOf are a node's flags.
func (o *options) argsOf(node int) []string {
	if node > 0 {
		return o.args
	}
	return append(slices.Clone(o.args), o.firstArgs...)
}

// name is a node's id.
func name(node int) string { return "n" + strconv.Itoa(node+1) }

// addresses are where the nodes' clients go.
func (c *cluster) addresses() (list []string) {
	for _, n := range c.nodes {
		list = append(list, n.address)
	}
	return list
}

// start starts a node that is down, or has not run yet.
func (c *cluster) start(number int) error {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.server != nil && !n.down {
		return nil
	}
	s, err := proc.Launch(n.options)
	if err != nil {
		return err
	}
	n.server, n.down = s, false
	if c.slow != nil {
		return c.slow.Join(number, s.Pid())
	}
	return nil
}

// kill ends a node at once.
func (c *cluster) kill(number int) error {
	return c.end(number, func(s *proc.Server) error { return s.Kill() })
}

// stop asks a node to end, which it must do in time, and with success unless it has not begun to serve.
func (c *cluster) stop(number int) error {
	return c.end(number, func(s *proc.Server) error {
		code, err := s.Terminate(stopWait)
		if began := strings.Contains(s.Log(), "msg=serving"); (err != nil || code != 0) && began {
			c.faults.Addf("%s was asked to stop: exit status %d, %v\n%s", name(number), code, err, tail(s.Log()))
		}
		return s.Kill()
	})
}

func (c *cluster) end(number int, how func(*proc.Server) error) error {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.server == nil || n.down {
		return nil
	}
	if !n.server.Alive() {
		c.faults.Addf("%s ended by itself:\n%s", name(number), tail(n.server.Log()))
	}
	n.down = true
	err := how(n.server)
	fmt.Fprintf(&n.said, "%s\n", n.server.Log())
	if errors.Is(err, proc.ErrBug) { // which is no reason not to judge what it did
		c.faults.Addf("%s: %v:\n%s", name(number), proc.ErrBug, tail(n.server.Log()))
		return nil
	}
	return err
}

// revive starts a node that has ended by itself: what it did before is still to be judged.
func (c *cluster) revive(number int) error {
	n := c.nodes[number]
	n.mu.Lock()
	alive := n.server == nil || n.down || n.server.Alive()
	n.mu.Unlock()
	if alive {
		return nil
	}
	return errors.Join(c.kill(number), c.start(number))
}

// signal sends a signal to a node that runs.
func (c *cluster) signal(number int, sig syscall.Signal) error {
	n := c.nodes[number]
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.server == nil || n.down {
		return nil
	}
	return n.server.SignalIfAlive(sig)
}

// each runs f for every node, all at once.
func (c *cluster) each(f func(number int) error) error {
	errs := make([]error, len(c.nodes))
	var running sync.WaitGroup
	for i := range c.nodes {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// with runs f over a connection to a node that lasts as long as f.
func (c *cluster) with(number int, wait time.Duration, f func(*testkit.Client) error) error {
	client, err := c.net.dial(c.nodes[number].address)
	if err != nil {
		return err
	}
	defer client.Close()
	client.Timeout = wait
	return f(client)
}

// ready tells whether a node says that it is.
func (c *cluster) ready(number int) bool {
	status := 0
	err := c.with(number, requestWait, func(client *testkit.Client) error {
		r, err := client.Get("/ready")
		status = r.Status
		return err
	})
	return err == nil && status == 200
}

// waitReady waits until every node is ready.
func (c *cluster) waitReady() error {
	return c.each(func(number int) error {
		n := c.nodes[number]
		n.mu.Lock()
		server := n.server
		n.mu.Unlock()
		ended := false
		if testkit.Within(settleWait, func() bool {
			ended = !server.Alive()
			return ended || c.ready(number)
		}) && !ended {
			return nil
		}
		return fmt.Errorf("%s is not ready (ended: %v):\n%s", name(number), ended, tail(server.Log()))
	})
}

// leader is the node that leads, -1 without one.
func (c *cluster) leader() int {
	leader, _ := c.layout.Leader(c.net.dial, leaderWait)
	return leader
}

// transfer asks the leader to give its place to a node, and returns what became of that. Any answer will do.
func (c *cluster) transfer(to int) (answer string) {
	leader := c.leader()
	if leader < 0 {
		return "nobody to ask"
	}
	err := c.with(leader, requestWait, func(client *testkit.Client) error {
		r, err := client.Post("/ha/transfer", fmt.Appendf(nil, `{"node_id":%q}`, name(to)))
		answer = strconv.Itoa(r.Status)
		return err
	})
	if err != nil {
		return err.Error()
	}
	return answer
}

// close ends all nodes.
func (c *cluster) close() error { return c.each(c.kill) }

// logs writes what the nodes have said.
func (c *cluster) logs(dir string) error {
	return c.each(func(number int) error {
		n := c.nodes[number]
		n.mu.Lock()
		defer n.mu.Unlock()
		text := n.said.String()
		if n.server != nil && !n.down {
			text += n.server.Log()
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
