package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"ayder/bench/peers"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/netns"
)

// emulation is what the zones are set to. The page prints it beside what was measured of it.
var emulation = struct{ ZoneTripMs, DistantTripMs, DiskMs, IOPS, MBPerS float64 }{1, 20, 1, 3000, 125}

// The nodes have the first hosts of the zones, and the clients these.
const (
	nearClient = clusterNodes + iota
	distantClient
)

// zones are the hosts and disks that bench/cloud/zones.py emulates.
type zones struct {
	hosts    []netHost
	requests io.Writer
	answers  *json.Decoder
}

// netHost is a network namespace, or without one this machine. The zones' addresses mean nothing outside them.
type netHost struct{ Address, Namespace string }

// at returns a host of the zones, and in a part without zones this machine.
func (l *lab) at(host int) netHost {
	if l.zones == nil {
		return netHost{Address: testkit.Loopback}
	}
	return l.zones.hosts[host]
}

// enter returns the words that run a command on the host.
func (h netHost) enter() []string {
	if h.Namespace == "" {
		return nil
	}
	return []string{"nsenter", "--net=" + h.Namespace, "--"}
}

// do runs f so that its sockets are the host's.
func (h netHost) do(f func() error) error {
	if h.Namespace == "" {
		return f()
	}
	return netns.Within(h.Namespace, f)
}

func (h netHost) dial(addr string) (c *testkit.Client, err error) {
	err = h.do(func() error {
		c, err = testkit.Dial(addr)
		return err
	})
	return c, err
}

// withZones puts the clusters that use starts into three zones, and ends them afterwards.
func (l *lab) withZones(use func() error) (err error) {
	e := emulation
	trips := words(e.ZoneTripMs, e.ZoneTripMs, e.ZoneTripMs, e.ZoneTripMs, e.DistantTripMs)
	cmd := exec.Command("python3", append(words("-B", l.zonesScript, "--mb", e.MBPerS, e.DiskMs, e.IOPS), trips...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that ^C takes no disk from under a running node
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	requests, inErr := cmd.StdinPipe()
	answers, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	l.zones = &zones{requests: requests, answers: json.NewDecoder(answers)}
	defer func() {
		err = errors.Join(err, l.stopAll(), requests.Close())
		l.zones = nil
		if failure := cmd.Wait(); failure != nil {
			err = errors.Join(err, fmt.Errorf("the zones: %w: %s", failure, bytes.TrimSpace(stderr.Bytes())))
		}
	}()
	if err := l.zones.answers.Decode(&l.zones.hosts); err != nil {
		return fmt.Errorf("make the hosts: %w", err)
	}
	return use()
}

// newDisk returns an empty directory on a new disk.
func (z *zones) newDisk() (dir string, err error) {
	_, err = fmt.Fprintln(z.requests)
	if err = errors.Join(err, z.answers.Decode(&dir)); err != nil {
		return "", fmt.Errorf("make a disk: %w", err)
	}
	dir = filepath.Join(dir, "data")
	return dir, os.Mkdir(dir, 0o755)
}

// moveToZones gives each node a zone and a disk of its own, and returns its directory there. In a part without zones it
// does nothing.
func (l *lab) moveToZones(nodes []*cluster.Node) (disks []string, err error) {
	if l.zones == nil {
		return nil, nil
	}
	for i, n := range nodes {
		if n.Options.Dir, err = l.zones.newDisk(); err != nil {
			return nil, err
		}
		n.Host, n.Options.Wrap = l.at(i).Address, l.at(i).enter()
		n.Options.Env = append(n.Options.Env, "AYDER_BEARER_TOKENS=dev") // Beyond loopback, Ayder needs a token.
		disks = append(disks, n.Options.Dir)
	}
	return disks, nil
}

// askFrom has it asked from a host whether the servers are ready.
func askFrom(h netHost, specs []peers.Spec) {
	for i, s := range specs {
		specs[i].Ready = func(addr string) error { return h.do(func() error { return s.Ready(addr) }) }
	}
}
