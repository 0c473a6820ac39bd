package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	stopTimeout = 30 * time.Second // from SIGTERM to SIGKILL
	tailLines   = 12               // shown of the log of a node that has ended
)

func (o *options) newCluster() (*cluster.Cluster, error) {
	shared := proc.Options{Bin: o.bin, Args: o.args}
	if o.writeConcern != "" {
		shared.Env = []string{"RF_HA_WRITE_CONCERN=" + o.writeConcern}
	}
	c, err := cluster.New(len(o.ports), shared)
	if err != nil {
		return nil, err
	}
	for i, n := range c.Nodes {
		n.ID = fmt.Sprint("node", i+1)
		n.RaftPort = o.ports[i]
		n.HTTPPort = o.ports[i] + 1
		n.Options.Dir = filepath.Join(o.dir, n.ID)
		if o.tls {
			n.UseTLS(o.certs())
		}
	}
	c.Launcher = launch
	return c, nil
}

// launch gives a node a process group of its own: ^C is to reach only this program, which then stops the nodes.
func launch(n *cluster.Node) (cluster.Server, error) {
	o := n.Settings()
	p, err := proc.Spawn(proc.Command{
		Argv: append([]string{o.Bin, "serve", "--data-dir", o.Dir}, o.Args...),
		Env:  append(proc.Environment(), o.Env...), LogFile: o.Dir + ".log", OwnGroup: true,
	})
	return &proc.Server{Process: p, Options: o, Addr: n.Addr()}, err
}

// stopAll sends the nodes SIGTERM and waits for them. After stopTimeout, or a signal on hurry, it kills them.
func stopAll(nodes []*cluster.Node, hurry <-chan os.Signal) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, n.Process().SignalIfAlive(syscall.SIGTERM))
	}
	timeout := time.After(stopTimeout)
	for _, n := range nodes {
		select {
		case <-n.Process().Done():
			continue
		case <-hurry:
		case <-timeout:
		}
		for _, n := range nodes {
			err = errors.Join(err, n.Server.Kill())
		}
	}
	return err
}

// logTail is the end of the node's log, indented.
func logTail(n *cluster.Node) string {
	lines := strings.Split(strings.TrimSpace(n.Server.Log()), "\n")
	return "    " + strings.Join(lines[max(0, len(lines)-tailLines):], "\n    ")
}
