package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	ayder "ayder/client"
)

// balancerTries is how often a call is repeated so that a load balancer may choose the right node.
const balancerTries = 10

var errOtherNode = errors.New("other nodes answer at its address, as behind a load balancer")

// nodeClient fetches what only one node knows, from an address that may lead to several.
type nodeClient struct {
	id     string
	at     *url.URL
	client *client
}

func (s *session) nodeClient(id string, at *url.URL) *nodeClient {
	return &nodeClient{id: id, at: at, client: s.client.of(at)}
}

// fetch discards the answers of other nodes.
func (c *nodeClient) fetch(ctx context.Context, q call, v any) error {
	for range balancerTries {
		body, _, err := c.client.do(ctx, q)
		if err != nil {
			return explainOldServer(err, "not_found")
		}
		var from struct {
			NodeID string `json:"node_id"`
		}
		switch err := decode(body, &from); {
		case err != nil:
			return err
		case from.NodeID == "":
			return fmt.Errorf("%w: the answer does not name its node", ayder.ErrOldServer)
		case from.NodeID == c.id:
			return decode(body, v)
		}
		c.client = c.client.of(c.at) // some balancers choose once for each connection
	}
	return errOtherNode
}
