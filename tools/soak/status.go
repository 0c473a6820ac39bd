package main

import "encoding/json"

// statusClient requests everything that describes the server and the other clients' data.
type statusClient struct{ *client }

func newStatusClient(c *client) workload { return statusClient{c} }

var sights = []string{
	"/broker/topics", "/broker/groups", "/broker/groups/log0", "/broker/groups/group0", "/broker/pipelines",
	"/registry/subjects",
	"/broker/schemas", "/broker/topics/log0", "/broker/topics/churn0", "/kv/space0", "/metrics_ha", "/admin/timing",
	"/admin/backup", "/health", "/ready", "/openapi.json",
}

// For these a node keeps connections to its own cluster too, which would disturb the server's rest.
var gatewaySights = []string{"/broker/routes?check=1", "/broker/topics?clusters=all", "/broker/groups?clusters=all"}

func (l statusClient) step() error {
	if l.oneIn(10) {
		_, err := metrics(l.server)
		return err
	}
	q := get("%s", sights[l.random.IntN(len(sights))])
	if l.routed && l.oneIn(2) {
		q.target = gatewaySights[l.random.IntN(len(gatewaySights))]
	}
	q.header = "Accept: application/json\r\n"
	r, err := l.do(q, 200, 404)
	if err != nil {
		return err
	}
	return r.JSON(new(json.RawMessage))
}
