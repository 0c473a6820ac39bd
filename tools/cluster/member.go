package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"ayder/internal/testkit/proc"
)

const (
	stopTimeout = 30 * time.Second // from SIGTERM to SIGKILL
	tailLines   = 12               // shown of the log of a node that has ended
)

// member is a node that has been started.
type member struct {
	proc.Node
	*proc.Process
}

// start starts o.nodes[i], in a process group of its own: ^C is to reach only this program, which then stops the nodes.
func (o *options) start(i int) (*member, error) {
	n := o.nodes[i]
	env := append(proc.Environment(), o.nodes.Env(i)...)
	if o.writeConcern != "" {
		env = append(env, "RF_HA_WRITE_CONCERN="+o.writeConcern)
	}
	if o.tls {
		env = append(env, n.TLSEnv(o.certs())...)
	}
	dir := filepath.Join(o.dir, n.ID)
	argv := append([]string{o.bin, "serve", "--data-dir", dir}, o.args...)
	p, err := proc.Spawn(proc.Command{Argv: argv, Env: env, LogFile: dir + ".log", OwnGroup: true})
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", n.ID, err)
	}
	return &member{n, p}, nil
}

// stopAll sends the nodes SIGTERM and waits for them. After stopTimeout, or a signal on hurry, it kills them.
func stopAll(members []*member, hurry <-chan os.Signal) (err error) {
	for _, m := range members {
		err = errors.Join(err, m.SignalIfAlive(syscall.SIGTERM))
	}
	timeout := time.After(stopTimeout)
	for _, m := range members {
		select {
		case <-m.Done():
			continue
		case <-hurry:
		case <-timeout:
		}
		for _, m := range members {
			err = errors.Join(err, m.Kill())
		}
	}
	return err
}

// logTail is the end of the node's log, indented.
func (m *member) logTail() string {
	lines := strings.Split(strings.TrimSpace(m.Log()), "\n")
	return "    " + strings.Join(lines[max(0, len(lines)-tailLines):], "\n    ")
}
