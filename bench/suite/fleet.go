package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ayder/bench/peers"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// fleetNames are the names of a fleet's clusters, and with a dot their prefixes.
var fleetNames = []string{"main", "a", "b"}

// fleet is several clusters of three with the same routes.
type fleet struct {
	dir      string
	clusters []*group
	disks    []*peers.Process
}

func fleetTopic(cluster int) string { return fleetNames[cluster] + ".bench" }

// withFleet runs so many clusters on new data for as long as use takes. If slow is set, each node has a slowdisk.
func withFleet(l *lab, clusters int, slow bool, use func(*fleet) error) error {
	l.starts++
	f := &fleet{dir: filepath.Join(l.work, fmt.Sprint("routes", l.starts))}
	err := f.prepare(l, clusters)
	if err == nil && slow {
		err = f.mountDisks(l)
	}
	if err == nil {
		err = f.start(l.ctx)
	}
	if err == nil {
		err = use(f)
	}
	for _, g := range f.clusters {
		err = errors.Join(err, g.Kill())
	}
	for _, d := range f.disks {
		err = errors.Join(err, d.Stop())
	}
	return errors.Join(err, os.RemoveAll(f.dir))
}

// prepare gives the nodes their addresses, and writes the two files that all of them read.
func (f *fleet) prepare(l *lab, clusters int) error {
	var routes, remotes []byte
	routesFile, remotesFile := filepath.Join(f.dir, "routes"), filepath.Join(f.dir, "remotes")
	for _, name := range fleetNames[:clusters] {
		args := words("--routes-file", routesFile, "--remotes-file", remotesFile, "--cluster-name", name)
		o := proc.Options{Bin: l.ayder, Dir: filepath.Join(f.dir, name), Args: slices.Concat(l.nodeFlags, args)}
		c, err := peers.AyderCluster(filepath.Base(f.dir)+"-"+name, clusterNodes, o, l.out)
		if err != nil {
			return err
		}
		f.clusters = append(f.clusters, &group{Cluster: c})
		routes = fmt.Appendf(routes, "%s. %[1]s\n", name)
		remotes = fmt.Appendf(remotes, "%s http://%s\n", name, strings.Join(c.Addrs(), ",http://"))
	}
	return errors.Join(os.Mkdir(f.dir, 0o755),
		os.WriteFile(routesFile, routes, 0o600), os.WriteFile(remotesFile, remotes, 0o600))
}

func (f *fleet) mountDisks(l *lab) error {
	for _, g := range f.clusters {
		for _, n := range g.Nodes {
			spec, err := peers.SlowDisk(filepath.Join(l.tools, "slowdisk"), n.Options.Dir, routesDiskMB*l.shrink)
			if err != nil {
				return err
			}
			disk, err := peers.Start(l.ctx, spec, l.out)
			if err != nil {
				return err
			}
			f.disks = append(f.disks, disk)
			n.Options.Dir = filepath.Join(n.Options.Dir, "data")
			// Filling the first segments of the usual size with zeros would take longer than all rounds.
			n.Options.Args = append(n.Options.Args, testkit.SmallLog...)
		}
	}
	return nil
}

// start launches the nodes that do not run, and waits until each cluster takes writes through every node of the first.
func (f *fleet) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, electionMax)
	defer cancel()
	for _, g := range f.clusters {
		for _, n := range slices.DeleteFunc(slices.Clone(g.Nodes), (*cluster.Node).Running) {
			if err := g.Launch(n); err != nil {
				return err
			}
		}
	}
	for i, g := range f.clusters {
		if err := g.AwaitReady(ctx, g.Nodes...); err != nil {
			return err
		}
		for _, addr := range f.clusters[0].Addrs() {
			var last error
			if err := testkit.Poll(ctx, func() bool { last = writeOnce(addr, i); return last == nil }); err != nil {
				return fmt.Errorf("cluster %s takes no write: %w", fleetNames[i], errors.Join(err, last))
			}
		}
	}
	return nil
}

// writeOnce sends a message for a cluster to addr, on a connection of its own.
func writeOnce(addr string, cluster int) error {
	c, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	c.Timeout = askPatience
	_, err = c.Produce(fleetTopic(cluster), 0, []byte("x"))
	return err
}

// leaders waits until every cluster has one.
func (f *fleet) leaders(ctx context.Context) (list []*peers.Process, err error) {
	for _, g := range f.clusters {
		n, _, err := g.leader(ctx)
		if err != nil {
			return nil, err
		}
		list = append(list, process(n))
	}
	return list, nil
}
