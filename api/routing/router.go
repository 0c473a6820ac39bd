// Package routing divides names among several clusters, by the prefixes in the operator's routes file. It knows which
// cluster a name belongs to, and forwards requests there. The clusters share nothing else, and have no controller:
// handover.go keeps two of them from serving one name while their files differ.
package routing

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/metrics"
	"ayder/internal/remote"
	"ayder/internal/textfile"
)

// Options are a Router's settings.
type Options struct {
	Files   textfile.Files // have Path
	Path    string         // of the routes file
	Remotes *remote.File   // has a line for each cluster
	Self    string         // this node's cluster; empty: the one that has Listen among its URLs
	Listen  string

	ConnsMax    int           // to all other clusters together
	BodyBytes   int64         // that large requests for one cluster may hold while they are under way
	AnswerBytes int           // likewise for its large answers to one token
	IdleTimeout time.Duration // after which a node closes a connection
	Election    time.Duration // how long a request waits for another cluster to have a leader
	Logger      *slog.Logger
}

// Router holds a node's routes. Any goroutine may use it once Attach has returned.
type Router struct {
	options  Options
	broker   *broker.Broker
	view     atomic.Pointer[View]   // replaced as a whole by Reload
	record   atomic.Pointer[record] // a cache; see logged
	reloaded chan struct{}          // wakes Run
}

// View is the routes and their clusters at one moment. It is immutable.
type View struct {
	*Table
	Self     string
	Clusters map[string]*Cluster // by name; this node's is among them
}

// Sorted returns the clusters in the order of their names.
func (v *View) Sorted() (all []*Cluster) {
	for _, name := range slices.Sorted(maps.Keys(v.Clusters)) {
		all = append(all, v.Clusters[name])
	}
	return all
}

// Open reads the routes file.
func Open(o Options) (*Router, error) {
	r := &Router{options: o, reloaded: make(chan struct{}, 1)}
	t, err := r.read()
	if err == nil && o.Self == "" {
		r.options.Self, err = r.findSelf(t)
	}
	if err == nil {
		r.view.Store(&View{})
		err = r.use(t)
	}
	return r, r.inFile(err)
}

// Attach gives r the broker, whose loops have not started. It refuses routes that give away a name of a single node.
// A member of a cluster may be behind, and would be locked out by a topic that was deleted long ago. Its leader checks.
func (r *Router) Attach(b *broker.Broker) error {
	r.broker = b
	if b.Options().Cluster != nil {
		return nil
	}
	return r.inFile(r.keepsNames(r.View().Table).BeforeStart(b))
}

// Reload reads the routes again. After an error the previous ones stay, with the remotes as they are now.
func (r *Router) Reload() error {
	old := r.View().Table
	t, err := r.read()
	if err == nil && t.Hash != old.Hash {
		err = r.keepsNames(t).Applied(r.broker)
	}
	if err == nil {
		err = r.use(t)
	}
	if err != nil {
		_ = r.use(old) // if a remote is unfit for that, the previous one stays too
	}
	return r.inFile(err)
}

// View returns the routes as they are now.
func (r *Router) View() *View { return r.view.Load() }

// CheckHome refuses a name that this cluster does not serve. kind is what the refusal calls it, such as "topic".
func (r *Router) CheckHome(kind string, name []byte) error {
	self := r.options.Self
	if owner := r.View().Owner(name); owner != self {
		return problem.TwoClusters.With("%s %q belongs to cluster %s, not to %s", kind, name, owner, self)
	}
	if r.logged().table.Owner(name) != self {
		return problem.RoutesDiffer.With("cluster %s serves %s %q once all other clusters have accepted its routes; "+
			"GET /broker/routes?check=1 shows which has not", self, kind, name)
	}
	return nil
}

// Metrics returns how routing is doing.
func (r *Router) Metrics() *metrics.Routing {
	v := r.View()
	m := &metrics.Routing{Settled: r.stage(v) == stageDone}
	for _, c := range v.Sorted() {
		if c.Name != v.Self {
			m.Clusters = append(m.Clusters,
				metrics.Routed{Cluster: c.Name, Requests: c.requests.Load(), Failures: c.failures.Load()})
		}
	}
	return m
}

func (r *Router) inFile(err error) error {
	if err != nil {
		return fmt.Errorf("routes-file: %s: %w", r.options.Path, err)
	}
	return nil
}

func (r *Router) read() (*Table, error) {
	text, err := remote.ReadText(r.options.Files, r.options.Path)
	if err != nil {
		return nil, err
	}
	return parseTable(text)
}

func (r *Router) findSelf(t *Table) (string, error) {
	for _, name := range t.clusters() {
		c, err := r.cluster(name, 0)
		if err != nil {
			return "", err
		}
		if slices.ContainsFunc(c.nodes, func(n *node) bool { return n.Addr == r.options.Listen }) {
			return name, nil
		}
	}
	return "", errors.New("say with --cluster-name which of the remotes this node belongs to")
}

// keepsNames refuses t if it gives away a name that exists here.
func (r *Router) keepsNames(t *Table) broker.NameCheck {
	check := func(kind string, name []byte) error {
		if owner := t.Owner(name); owner != r.options.Self {
			return fmt.Errorf("the routes give %s %q to cluster %s, but it exists here, in %s; move or delete it first",
				kind, name, owner, r.options.Self)
		}
		return nil
	}
	defined := func(kind, name string) error {
		// One whose name has not led here before was placed with Ayder-Cluster, and stays in reach that way.
		if !FoundByName(kind) || r.logged().table.Owner([]byte(name)) != r.options.Self {
			return nil
		}
		return check(kind, []byte(name))
	}
	// Such a policy would miss the other cluster's topics, and no request could reach it to change or remove it.
	policy := func(glob, setting, undo string) error {
		if t.CheckPattern(glob) != nil || t.Owner([]byte(glob)) != r.options.Self {
			return fmt.Errorf("the routes give names of the pattern %q to another cluster, but it has %s here, "+
				"in %s; %s in each cluster", glob, setting, r.options.Self, undo)
		}
		return nil
	}
	return broker.NameCheck{Borders: t.borders(), Check: check, CheckDefined: defined, CheckPolicy: policy}
}

// FoundByName reports whether things of a kind live with their topics, but are asked for by a name of their own.
func FoundByName(kind string) bool {
	return kind == "group" || kind == "pipeline" || kind == "schedule" || kind == "link"
}

// use puts t into effect. A cluster keeps its counts, and its connections unless its settings have changed.
func (r *Router) use(t *Table) error {
	v := &View{Table: t, Self: r.options.Self, Clusters: map[string]*Cluster{}}
	names := slices.Compact(slices.Sorted(slices.Values(append(t.clusters(), v.Self))))
	for _, name := range names {
		c, err := r.cluster(name, max(1, r.options.ConnsMax/max(1, len(names)-1)))
		if err != nil {
			return err
		}
		if old := r.View().Clusters[name]; old != nil && old.remote == c.remote && old.connsMax == c.connsMax {
			c = old
		} else if old != nil {
			c.counts = old.counts
		}
		v.Clusters[name] = c
	}
	r.view.Store(v)
	select {
	case r.reloaded <- struct{}{}:
	default:
	}
	return nil
}
