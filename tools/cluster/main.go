package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ayder/internal/authority"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/tools/internal/program"
)

const nodesMax = 9

func main() {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	os.Exit(run(os.Args[1:], signals, os.Stdout, os.Stderr))
}

// run is the program. What arrives on signals ends it.
func run(args []string, signals <-chan os.Signal, stdout, stderr io.Writer) int {
	serve := func(o options, out io.Writer) error { return o.serve(signals, out) }
	return program.Program[options]{Name: "cluster", Parse: parse, Do: serve}.Run(args, stdout, stderr)
}

// options are the command-line settings.
type options struct {
	bin          string
	dir          string
	ports        []int // of each node, for the other nodes
	tls          bool
	writeConcern string
	args         []string // for every server
}

func parse(f *flag.FlagSet, args []string) (o options, err error) {
	f.StringVar(&o.bin, "bin", "bin/ayder", "the server")
	f.StringVar(&o.dir, "dir", "",
		"where data, logs and certificates are kept; default a temporary directory, removed at the end")
	ports := f.String("ports", "7000,8000,9000", "a port for each node; clients use the one after it")
	f.BoolVar(&o.tls, "tls", true, "mutual TLS between the nodes")
	f.StringVar(&o.writeConcern, "write-concern", "", "AYDER_HA_WRITE_CONCERN; default the majority")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.args = f.Args()
	o.ports, err = parsePorts(*ports)
	return o, err
}

func parsePorts(list string) (ports []int, err error) {
	taken := make(map[int]bool)
	for _, text := range strings.Split(list, ",") {
		port, err := strconv.Atoi(text)
		if err != nil || port < 1 || port > 65534 {
			return nil, fmt.Errorf("-ports %s: %q is not a port from 1 to 65534", list, text)
		}
		if taken[port] || taken[port+1] {
			return nil, fmt.Errorf("-ports %s: %d and %d, which node %d needs, are not both free",
				list, port, port+1, len(ports)+1)
		}
		taken[port], taken[port+1] = true, true
		ports = append(ports, port)
	}
	if len(ports) > nodesMax {
		return nil, fmt.Errorf("-ports: %d nodes, the limit is %d", len(ports), nodesMax)
	}
	return ports, nil
}

// serve runs the cluster until a signal.
func (o *options) serve(signals <-chan os.Signal, stdout io.Writer) (err error) {
	keep := o.dir != ""
	if keep {
		err = os.MkdirAll(o.dir, 0o700)
	} else if o.dir, err = os.MkdirTemp("", "ayder-cluster-"); err == nil {
		defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	}
	if err != nil {
		return err
	}
	c, err := o.newCluster()
	if err != nil {
		return err
	}
	if err := o.prepare(c.Nodes); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "starting %d nodes; their logs are %s\n", len(c.Nodes), filepath.Join(o.dir, "*.log"))
	for i, n := range c.Nodes {
		if err := c.Launch(n); err != nil {
			return errors.Join(err, stopAll(c.Nodes[:i], signals))
		}
	}
	w := watcher{Cluster: c, o: o, out: stdout}
	err = w.watch(signals)
	fmt.Fprintln(stdout, "stopping the nodes")
	return errors.Join(err, stopAll(c.Nodes, signals))
}

// certs is where the certificates are.
func (o *options) certs() string { return filepath.Join(o.dir, "certs") }

// prepare sees that the ports are free and makes the certificates; those of an earlier run are renewed, by the same
// authority.
func (o *options) prepare(nodes []*cluster.Node) error {
	for _, m := range nodes {
		for _, addr := range []string{m.RaftAddr(), m.Addr()} {
			if err := testkit.TryListen(addr); err != nil {
				return fmt.Errorf("%s needs %s: %w; -ports gives others", m.ID, addr, err)
			}
		}
	}
	if !o.tls {
		return nil
	}
	const year = 365 * 24 * time.Hour
	a, _, err := authority.OpenOrCreate(o.certs(), year)
	if err != nil {
		return err
	}
	for _, m := range nodes {
		n := authority.Node{
			ID: m.ID, Hosts: []string{m.Host}, From: time.Now().Add(-time.Hour), Valid: year, Replace: true,
		}
		if _, err := a.Issue(n); err != nil {
			return err
		}
	}
	return nil
}
