// Package peers describes how each measured server is started (Spec), and runs it with a data directory and a log file
// of its own.
package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"ayder/test/testkit/proc"
)

// Waiting times.
const (
	readyMax = 120 * time.Second // from start to ready; recovery of a large log included
	stopMax  = 15 * time.Second  // from SIGTERM to the end; then SIGKILL
)

// Spec describes a server that can be started. Every one answers a write after it is synced (in a cluster: by a
// majority), on the same disk, and keeps its defaults otherwise; an exception in its favour is named where it is made.
type Spec struct {
	Name string
	Addr string // host:port for the load generator
	Argv []string
	Env  []string // added to a bare environment
	// Ready asks once whether the server answers. It gives up by itself
	// within a second.
	Ready func(addr string) error
}

// Process is a running server.
type Process struct {
	Spec
	*proc.Process
	logFile string
}

// Start runs the server and waits until it is ready. Its output is appended to
// NAME.log in logDir.
func Start(ctx context.Context, s Spec, logDir string) (*Process, error) {
	p, err := launch(s, logDir)
	if err != nil {
		return nil, err
	}
	if err := p.WaitReady(ctx); err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return p, nil
}

// StartAll starts the nodes of a cluster, none of which is ready before the others run.
func StartAll(ctx context.Context, all []Spec, logDir string) ([]*Process, error) {
	var list []*Process
	for _, s := range all {
		p, err := launch(s, logDir)
		if err != nil {
			return nil, errors.Join(err, KillAll(list))
		}
		list = append(list, p)
	}
	for _, p := range list {
		if err := p.WaitReady(ctx); err != nil {
			return nil, errors.Join(err, KillAll(list))
		}
	}
	return list, nil
}

// StartBackwards starts the last node first, and each other one when those behind it are ready.
func StartBackwards(ctx context.Context, all []Spec, logDir string) ([]*Process, error) {
	var list []*Process
	for _, s := range slices.Backward(all) {
		p, err := Start(ctx, s, logDir)
		if err != nil {
			return nil, errors.Join(err, KillAll(list))
		}
		list = slices.Insert(list, 0, p)
	}
	return list, nil
}

func launch(s Spec, logDir string) (*Process, error) {
	env := append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}, s.Env...)
	logFile := filepath.Join(logDir, s.Name+".log")
	p, err := proc.Spawn(proc.Command{Argv: s.Argv, Env: env, LogFile: logFile})
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", s.Name, err)
	}
	return &Process{s, p, logFile}, nil
}

// WaitReady asks until the server answers, the process ends, or time is up.
func (p *Process) WaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	var last error
	if err := p.Await(ctx, func() bool { last = p.Ready(p.Addr); return last == nil }); err != nil {
		return fmt.Errorf("%s is not ready (%w): %w; see %s", p.Name, last, err, p.logFile)
	}
	return nil
}

// KillAll ends processes with SIGKILL: first all signals, so that no node sees another one die and acts on it.
func KillAll(list []*Process) (err error) {
	for _, p := range list {
		err = errors.Join(err, p.SignalIfAlive(syscall.SIGKILL))
	}
	for _, p := range list {
		<-p.Done()
	}
	return err
}

// Stop ends the process with SIGTERM and waits; if it does not end, it is killed.
func (p *Process) Stop() error {
	if _, err := p.Terminate(stopMax); err != nil && p.Alive() {
		return errors.Join(fmt.Errorf("%s does not stop; see %s", p.Name, p.logFile), p.Kill())
	}
	return nil
}
