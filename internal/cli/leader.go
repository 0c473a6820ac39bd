package cli

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// preferLeader switches to the leader if it is among the servers, which saves writes a hop through a follower. It
// checks periodically, and never delays a request.
//
// Asking for a redirect would find any leader, but from behind a load balancer its address may be unreachable.
func (c *client) preferLeader(from int32) {
	if len(c.servers) == 1 {
		return
	}
	last := c.looked.Load()
	if last != nil && time.Since(*last) < leaderEvery || !c.looked.CompareAndSwap(last, new(time.Now())) {
		return
	}
	go func() {
		if refusal(c.askLeader(c.servers[from])).Status != http.StatusServiceUnavailable {
			return
		}
		for i, server := range c.servers {
			if int32(i) != from && c.askLeader(server) == nil {
				c.current.CompareAndSwap(from, int32(i))
				return
			}
		}
	}()
}

// askLeader returns nil if server leads.
func (c *client) askLeader(server *url.URL) error {
	ctx, cancel := context.WithTimeout(context.Background(), nodeTimeout)
	defer cancel()
	_, _, err := c.of(server).do(ctx, getCall("/leader", nil))
	return err
}
