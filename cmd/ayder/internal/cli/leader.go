package cli

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// preferLeader turns to the leader if it is among the servers, which saves writes the way through a follower. It looks
// now and then, and holds up no request.
//
// Asking for a redirect would find any leader, but from behind a load balancer its address may lead nowhere.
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
