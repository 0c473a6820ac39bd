package servertest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Routed is several clusters that divide names among them. Each has its own copy of the routes file.
type Routed struct {
	Clusters map[string]*Cluster // by name
	tb       testing.TB
	dir      string
}

// NewRouted prepares the cluster "main" and those that the routes name, and starts none.
func NewRouted(tb testing.TB, nodes int, routes string, o Options) *Routed {
	tb.Helper()
	r := &Routed{Clusters: map[string]*Cluster{}, tb: tb, dir: tb.TempDir()}
	remotes, token := "", filepath.Join(r.dir, "token") // for links
	testkit.Must(tb, os.WriteFile(token, []byte("dev"), 0o600))
	for i, name := range strings.Fields("rest main " + routes) {
		if i%2 == 0 || r.Clusters[name] != nil {
			continue
		}
		own := o
		own.Args = slices.Concat(o.Args, []string{
			"--cluster-name=" + name, "--routes-file=" + r.RoutesFile(name), "--remotes-file=" + r.RemotesFile(),
		})
		r.Clusters[name] = NewCluster(tb, nodes, own)
		urls := "http://" + strings.Join(r.Clusters[name].Addrs(), ",http://")
		remotes += fmt.Sprintln(name, urls, "token-file="+token)
	}
	testkit.Must(tb, os.WriteFile(r.RemotesFile(), []byte(remotes), 0o600))
	r.SetRoutes(routes)
	return r
}

// StartRouted starts the clusters of NewRouted, and waits until each serves its names.
func StartRouted(tb testing.TB, nodes int, routes string, o Options) *Routed {
	tb.Helper()
	r := NewRouted(tb, nodes, routes, o)
	for _, c := range r.Clusters {
		c.Begin(c.Nodes...)
	}
	for _, c := range r.Clusters {
		c.WaitReady(c.Nodes...)
	}
	r.AwaitSettled()
	return r
}

// RemotesFile is the path of the file that all clusters share.
func (r *Routed) RemotesFile() string { return filepath.Join(r.dir, "remotes") }

// RoutesFile is the path of a cluster's routes.
func (r *Routed) RoutesFile(cluster string) string { return filepath.Join(r.dir, cluster+".routes") }

// SetRoutes gives routes to some clusters, or to all if none is named. The nodes that run reload them.
func (r *Routed) SetRoutes(routes string, clusters ...string) {
	r.tb.Helper()
	if clusters == nil {
		clusters = slices.Collect(maps.Keys(r.Clusters))
	}
	for _, name := range clusters {
		testkit.Must(r.tb, os.WriteFile(r.RoutesFile(name), []byte(routes), 0o600))
		for _, n := range r.Clusters[name].Nodes {
			if n.Running() {
				r.Clusters[name].Machine(n).Reload()
			}
		}
	}
}

// AwaitSettled waits until every cluster serves what its routes give it.
func (r *Routed) AwaitSettled() {
	r.tb.Helper()
	for name, c := range r.Clusters {
		testkit.Eventually(r.tb, "the routes of "+name+" to settle", func() bool {
			return strings.HasSuffix(c.Do("GET", "/leader", nil).Header.Get("Ayder-Routes"), " settled")
		})
	}
}
