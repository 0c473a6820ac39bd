package api

import (
	"context"

	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/broker"
)

// toCluster forwards x to another cluster and returns errLater, or else returns the answer.
func (l *loop) toCluster(x *exchange, c *routing.Cluster, hash string) error {
	to, err := c.Leader(x.conn.net.Secure())
	switch {
	case x.flags&midStream != 0:
		return wire.ErrOtherCluster
	case x.Access == broker.Anywhere:
		return wire.ErrBadParameter.With("this call is about one node; send it to a node of cluster %s", c.Name)
	case err != nil:
		return err
	case proxy.Declined(x.req):
		return fromCluster(c, redirectTo(wire.ErrOtherCluster, x, to))
	case !x.leasesFit():
		return fromCluster(c, x.redirectOr(errNoMemoryToForward, redirectTo(wire.ErrOtherCluster, x, to)))
	}
	l.relay(x, &relay{to: to, cluster: c}, proxy.Client{Routed: routing.Mark(c.Name, hash)})
	return errLater
}

// clusterLine tells a client that it has asked the wrong cluster, and could do better.
func clusterLine(c *routing.Cluster) string { return "Ayder-Cluster: " + c.Name + "\r\n" }

func fromCluster(c *routing.Cluster, err error) error {
	e := *wire.From(err)
	e.Header += clusterLine(c)
	return &e
}

// send runs on the relay's goroutine.
func (r *relay) send(ctx context.Context, s *Server, stream func(*proxy.Answer)) (*proxy.Answer, error) {
	if r.cluster == nil {
		return s.options.Proxy.Do(ctx, r.to, r.request, stream)
	}
	return r.cluster.Do(ctx, r.request, r.x.Scope, r.waits && r.x.wait.routing.fromEnd, stream)
}

// header returns the further header lines of the response.
func (r *relay) header(a *proxy.Answer) string {
	if r.cluster == nil {
		return a.Header
	}
	return a.Header + clusterLine(r.cluster)
}

// clusterFailed ends a request that the other cluster has not answered, although all its nodes were tried.
func (r *relay) clusterFailed(l *loop, err error) {
	x := r.x
	if r.waits && l.draining && !r.noWait && !r.request.Write { // check has broken it off
		l.rerun(x)
		return
	}
	l.decode(x.exchange)
	if !l.outlastElection(x.exchange, err) {
		l.responder.finishError(x.conn, &x.meta, fromCluster(r.cluster, err))
	}
}
