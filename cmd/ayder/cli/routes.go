package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"

	ayder "ayder/client"
)

const (
	clusterHeader = "Ayder-Cluster"
	hintTimeout   = 5 * time.Second // to learn which cluster has answered
)

var routeCommands = []command{{
	name: "routes", count: [2]int{0, 0}, build: showRoutes, nodes: true, notes: routesNotes,
	help: "Show which cluster has which names, and each cluster's state; exit code 0 or 1",
}}

// routing is the response of /broker/routes.
type routing struct {
	Cluster  string // of the server that was asked
	Routes   []struct{ Prefix, Cluster string }
	Clusters []struct {
		Name, State string
		URLs        []string
	}
}

// owner returns the cluster of a name, or "" without routes.
func (r *routing) owner(name string) (cluster string) {
	longest := -1
	for _, route := range r.Routes {
		if len(route.Prefix) > longest && strings.HasPrefix(name, route.Prefix) {
			cluster, longest = route.Cluster, len(route.Prefix)
		}
	}
	return cluster
}

// askedCluster returns the cluster that has answered a call which names no topic, unless the user has chosen it or
// there is no other. header is that of the answer, if it may have been forwarded.
func (s *session) askedCluster(header http.Header) string {
	if s.cluster != "" {
		return ""
	}
	if forwarded := header.Get(clusterHeader); forwarded != "" {
		return forwarded
	}
	ctx, cancel := context.WithTimeout(s.ctx, hintTimeout)
	defer cancel()
	var r routing
	if s.client.fetch(ctx, getCall("/broker/routes", nil), &r) != nil || len(r.Clusters) < 2 {
		return ""
	}
	return r.Cluster
}

// sayCluster tells that a command has concerned only one of several clusters. Standard output stays as scripts know it.
func (s *session) sayCluster(header http.Header, advice string) {
	if s.quiet {
		return
	}
	if name := s.askedCluster(header); name != "" {
		s.notice("this is only cluster %s; %s", name, advice)
	}
}

const chooseCluster = "--cluster chooses another"

// withCluster names the cluster that lacks something which another may have. Where a topic is, its name decides.
func (s *session) withCluster(err error) error {
	if s.command.nodes && s.cluster != "" && errors.Is(err, ayder.ErrUnreachable) {
		return fmt.Errorf("%w; with --cluster, the URLs of that cluster's remote are used: "+
			"if they do not work from here, leave it out and name one of its nodes", err)
	}
	switch e := refusal(err); e.Code {
	case "unknown_group", "unknown_pipeline", "unknown_schedule", "unknown_link", "unknown_schema":
		if name := s.askedCluster(e.Header); name != "" {
			return fmt.Errorf("%w; cluster %s was asked, and %s", err, name, chooseCluster)
		}
	}
	return err
}

func showRoutes(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, _ []string) error {
		var r routing
		body, _, err := s.client.do(s.ctx, getCall("/broker/routes", url.Values{"check": {"1"}}))
		if err == nil {
			err = decode(body, &r)
		}
		if err != nil {
			return err
		}
		if len(r.Clusters) == 0 {
			s.notice("this server has no routes, so its cluster has every name")
		}
		s.tables = !s.json
		err = s.showAnswer(body, view{"routes", "prefix cluster"}, view{"clusters", "name state leader reason"})
		for _, c := range r.Clusters {
			if c.State != "ok" {
				err = errors.Join(err, fmt.Errorf("cluster %s: %s", c.Name, c.State))
			}
		}
		return err
	}
}

// useClusterNodes replaces the servers with the nodes of --cluster, because no server passes on a call about one node.
func (s *session) useClusterNodes() error {
	var r routing
	if err := s.client.fetch(s.ctx, getCall("/broker/routes", nil), &r); err != nil {
		return err
	}
	for _, c := range r.Clusters {
		if c.Name != s.cluster {
			continue
		}
		urls := strings.Join(c.URLs, ",")
		if strings.Contains(strings.ToLower(s.server), "https://") && strings.Contains(urls, "http://") {
			return fmt.Errorf("cluster %s is at %s: refusing to send the token there without https", c.Name, urls)
		}
		if r.Cluster == s.cluster {
			s.inCluster = s.client.servers
		}
		nodes, err := ayder.ParseServers(urls)
		s.client = &client{servers: nodes, options: s.client.options, retry: s.retry, cluster: s.cluster}
		return err
	}
	return fmt.Errorf("the server knows no cluster %q; see ayder routes", s.cluster)
}
