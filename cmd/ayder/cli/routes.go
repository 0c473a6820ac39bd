package cli

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	ayder "ayder/client"
)

const clusterHeader = "Ayder-Cluster"

var routeCommands = []command{{
	name: "routes", count: [2]int{0, 0}, build: showRoutes, nodes: true,
	help: "Show which cluster has which names, and each cluster's state; exit code 0 or 1",
}}

// routing is the response of /broker/routes.
type routing struct {
	Clusters []struct {
		Name, State string
		URLs        []string
	}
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
		nodes, err := ayder.ParseServers(urls)
		s.client = &client{servers: nodes, options: s.client.options, retry: s.retry, cluster: s.cluster}
		return err
	}
	return fmt.Errorf("the server knows no cluster %q; see ayder routes", s.cluster)
}
