package main

import (
	"cmp"
	"context"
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

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/throttle"
)

// testbed is the cluster under test, whose nodes are started and ended from several goroutines. A process that exits on
// its own is a fault.
type testbed struct {
	*cluster.Cluster
	net    network
	slow   *throttle.Disks // nil: disks cannot be slowed here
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
func newTestbed(o *options, net network, slow *throttle.Disks, f *audit.Faults) (c *testbed, err error) {
	c = &testbed{net: net, slow: slow, faults: f, bin: o.Bin}
	c.Cluster, err = cluster.New(o.nodes, proc.Options{
		Bin: cmp.Or(o.from, o.Bin), Dir: o.Dir, Backend: o.backend, Args: append([]string{"--dev"}, o.args...),
		Env: []string{fmt.Sprintf("RF_HA_WRITE_CONCERN=%d", o.nodes/2+1), "RF_COMMIT_TIMEOUT_MS=" + commitTimeout},
	})
	if err != nil {
		return nil, err
	}
	c.Dial = net.dial
	c.Nodes[0].Options.Args = append(c.Nodes[0].Options.Args, o.firstArgs...)
	for i, n := range c.Nodes {
		net.place(i, n)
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
	if c.slow != nil {
		return c.slow.Join(number, n.Process().Pid())
	}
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

// with runs f over a connection to a node that lasts as long as f.
func (c *testbed) with(number int, wait time.Duration, f func(*testkit.Client) error) error {
	client, err := c.net.dial(c.nodes[number].Addr())
	if err != nil {
		return err
	}
	defer client.Close()
	client.Timeout = wait
	return f(client)
}

// waitReady waits until every node is ready. No fault may be made meanwhile.
func (c *testbed) waitReady() error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryWait)
	defer cancel()
	return c.AwaitReady(ctx, c.Nodes...)
}

// leader is the node that leads, -1 without one.
func (c *testbed) leader() int {
	leader, _ := c.FindLeader(leaderWait)
	return slices.Index(c.Nodes, leader)
}

// transfer asks the leader to give its place to a node, and returns what became of that. Any answer will do.
func (c *testbed) transfer(to int) (answer string) {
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

// postWithRetries posts to the cluster until the answer is a success, or has a status that means that it is done
// already.
func (c *testbed) postWithRetries(target, body string, done ...int) (err error) {
	client := c.NewClient(0)
	if !testkit.Within(recoveryWait, func() bool {
		r, errTry := client.Try("POST", target, []byte(body))
		err = testkit.Succeeded(r, errTry)
		return err == nil || slices.Contains(done, r.Status)
	}) {
		return fmt.Errorf("%s %s fails for %v: %w", target, body, recoveryWait, err)
	}
	return nil
}

// close ends all nodes.
func (c *testbed) close() error { return c.each(c.kill) }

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
