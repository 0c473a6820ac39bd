package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"ayder/api/plain"
	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/textfile"
)

// errLater ends a run of a request that goes on elsewhere: in another cluster, or once its body has been read.
var errLater = errors.New("the request is answered later")

// routeToCluster returns nil if x belongs in this cluster, and otherwise sends it on or refuses it. It comes before
// anything that depends on this cluster's state, so a request for another does not wait for an election here.
func (l *loop) routeToCluster(x *exchange) error {
	router := l.server.options.Router
	x.handoverErr = nil
	if x.route.role == 0 && x.Access == broker.Anywhere { // every node answers these alike, or for itself
		return nil
	}
	mark, chosen := x.req.Lookup("ayder-routed"), x.routingHeader("ayder-cluster")
	switch {
	case router == nil && mark != nil:
		return problem.RoutesDiffer.With("another cluster has forwarded this request to a node without --routes-file")
	case router == nil && chosen != nil:
		return wire.ErrUnknownCluster.With("Ayder-Cluster is %q, but this node has no --routes-file", chosen)
	case router == nil:
		return nil
	}
	if mark != nil && proxy.RoutedByOlder(x.req) {
		x.flags |= routedByOlder
	}
	h := clusterResolver{router: router, view: router.View()}
	if mark != nil && !x.owned && string(mark) != routing.Mark(h.view.Self, h.view.Hash) {
		return problem.RoutesDiffer.With("the request was forwarded to the cluster and routes %q, but this node has "+
			"%q; all nodes need the same routes and remotes", mark, routing.Mark(h.view.Self, h.view.Hash))
	}
	if chosen != nil {
		if h.cluster = h.view.Clusters[string(chosen)]; h.cluster == nil {
			return wire.ErrUnknownCluster.With("the routes have no cluster %q", chosen)
		}
	}
	if r, err := l.readNames(x); err != nil {
		return err
	} else if r.later {
		return errLater
	}
	if x.Access != broker.Anywhere { // any node answers the test of a webhook
		h.addNamesOf(x)
	}
	if h.err != nil || h.cluster == nil || h.cluster.Name == h.view.Self {
		x.handoverErr = h.handoverErr
		return h.err
	}
	if _, forwarded := proxy.Forwarded(x.req); forwarded || mark != nil { // so a request is routed only once
		return problem.RoutesDiffer.With("another node has forwarded this request to cluster %s, whose routes give "+
			"it to %s; all nodes need the same routes", h.view.Self, h.cluster.Name)
	}
	return l.toCluster(x, h.cluster, h.view.Hash)
}

// routingHeader returns a header field that chooses the cluster. A ticket does not cover it, so its holder has no such
// say.
func (x *exchange) routingHeader(field string) []byte {
	value := x.req.Lookup(field)
	if value != nil {
		if _, ticket := x.splitTicket(); ticket != nil {
			return nil
		}
	}
	return value
}

// checkRoutes moves on whatever waits here for a name that new routes have given away. A take runs again, and the
// client of a watch reconnects.
func (g *gate) checkRoutes() {
	if router := g.loop.server.options.Router; router != nil && router.View().Table != g.routes {
		g.routes = router.View().Table
		for _, s := range g.loop.series.byMember {
			if g.loop.checkPatternHome(s.member.Member.Pattern) != nil { // The poll that begins the next is refused.
				s.end()
			}
		}
		g.loop.longPolls.wakeAll(false)
		g.loop.endStreams(func(s *eventStream) bool {
			if sub, ok := s.source.(*patternSubscriber); ok {
				return g.loop.checkPatternHome(sub.pattern) != nil
			}
			w, watches := s.source.(*kvWatcher)
			return watches && g.routes.Owner(w.ns) != router.View().Self
		})
	}
}

// resourceName is a topic, namespace, group or the like that a request names.
type resourceName struct {
	kind string
	text []byte
}

// clusterResolver finds the one cluster of a request's names.
type clusterResolver struct {
	router      *routing.Router
	view        *routing.View
	cluster     *routing.Cluster // nil while nothing has decided
	first       resourceName     // that has decided; none if the client has
	err         error
	handoverErr error // this cluster does not serve one of the names yet
}

func (h *clusterResolver) addNamesOf(x *exchange) {
	h.add(resourceName{"topic", x.routingHeader("ayder-topic")}, "")
	told := h.cluster != nil
	h.addStored(resourceName{"topic", x.args.topic})
	h.addStored(resourceName{"namespace", x.args.namespace})
	h.addStored(resourceName{"stream", x.args.stream})
	h.addPattern(string(x.args.pattern))
	for i := 0; x.named != nil && i < len(x.named.patterns); i++ {
		h.addPattern(x.named.patterns[i])
	}
	if x.args.has(pTopic) && !x.args.has(pClusters) {
		h.add(resourceName{"topic", []byte(x.args.query["topic"])}, "")
	}
	for i := 0; x.named != nil && i < len(x.named.topics); i++ {
		h.addStored(resourceName{"topic", []byte(x.named.topics[i])})
	}
	for i := 0; x.atomic != nil && i < len(x.atomic.Ops); i++ {
		h.addStored(resourceName{"topic", x.atomic.Ops[i].Topic})
		h.addStored(resourceName{"namespace", x.atomic.Ops[i].Namespace})
	}
	if !told {
		h.add(x.ownName(), "; give it a name with the same prefix, or send Ayder-Cluster with each of its calls")
	}
}

func (h *clusterResolver) addPattern(glob string) {
	if engine.ValidGlob(glob) {
		h.err = cmp.Or(h.err, h.view.CheckPattern(glob))
		h.addStored(resourceName{"pattern", []byte(glob)})
	}
}

// checkPatternHome refuses a pattern of which new routes have given names to another cluster.
func (l *loop) checkPatternHome(p *engine.Pattern) error {
	router := l.server.options.Router
	if p == nil || router == nil {
		return nil
	}
	return cmp.Or(router.View().CheckPattern(p.Glob), router.CheckHome("pattern", []byte(p.Glob)))
}

// addStored is add for a name that has data.
func (h *clusterResolver) addStored(n resourceName) {
	if h.add(n, "") == h.view.Self && h.handoverErr == nil {
		h.handoverErr = h.router.CheckHome(n.kind, n.text)
	}
}

// add returns the cluster of n, unless n is empty.
func (h *clusterResolver) add(n resourceName, advice string) (owner string) {
	if len(n.text) == 0 || h.err != nil {
		return ""
	}
	switch owner = h.view.Owner(n.text); {
	case h.cluster == nil:
		h.cluster, h.first = h.view.Clusters[owner], n
	case h.cluster.Name == owner:
	case h.first.text == nil:
		h.err = problem.TwoClusters.With("Ayder-Cluster is %s, but %s %q belongs to cluster %s",
			h.cluster.Name, n.kind, n.text, owner)
	default:
		h.err = problem.TwoClusters.With("%s %q belongs to cluster %s, but %s %q to cluster %s%s",
			h.first.kind, h.first.text, h.cluster.Name, n.kind, n.text, owner, advice)
	}
	return owner
}

// ownName is that of the group, pipeline, schedule or link that x is about. These live with their topics, but most of
// their calls name no topic, so the name must lead there too.
func (x *exchange) ownName() resourceName {
	switch vars := x.route.vars; {
	case x.named != nil && x.named.pipeline != "":
		return resourceName{"pipeline", []byte(x.named.pipeline)}
	case len(vars) == 0 || !routing.FoundByName(vars[0]) || x.route.is(anyGroup):
		return resourceName{}
	case vars[0] == "group":
		return resourceName{"group", x.args.group}
	default:
		return resourceName{vars[0], []byte(x.args.path[vars[0]])}
	}
}

// bodyNames is what the body of a command names.
type bodyNames struct {
	topics   []string
	pipeline string
	patterns []string
}

// readNames reads the names in the body of x, if it can have any. With reply.later that happens off the loop.
func (l *loop) readNames(x *exchange) (reply, error) {
	switch path := x.route.path; {
	case !x.route.is(namesInBody) || x.named != nil:
	case path == "/broker/atomic":
		if r, err := l.inflate(x); r.later || err != nil {
			return r, err
		}
		return l.readAtomic(x)
	case len(x.body) <= inlineNamesBytes && !definesPipeline(path):
		x.named = namesIn(path, x.body)
	case len(x.body) <= x.route.textBytesMax() && wire.CheckItems(x.body) == nil: // every cluster refuses a larger one
		prepare := l.prepare
		if definesPipeline(path) {
			prepare = l.prepareSQL
		}
		return prepare(x, func(k detachedRequest) error {
			k.named = namesIn(path, k.body)
			return nil
		})
	}
	return reply{}, nil
}

// definesPipeline reports whether a body that names topics may have SQL, which is never parsed on a loop.
func definesPipeline(path string) bool { return strings.HasPrefix(path, "/broker/pipelines") }

// namesIn knows every field in which a command names a topic; a test holds it to docs/openapi.yaml. It is lenient,
// because what is wrong with a body is for the handler in its own cluster to say.
func namesIn(path string, body []byte) *bodyNames {
	type sources struct {
		Source, Left, Right struct{ Topic, Pattern string }
	}
	var q struct {
		Name, Topic, Push, Pull, Into, Pattern string
		Topics                                 []string
		Offsets                                []struct{ Topic string }
		sources
		Query, Join     sources
		DeadLetterTopic string `json:"dead_letter_topic"`
	}
	_ = json.Unmarshal(textfile.TrimBOM(body), &q)
	all, patterns := q.Topics, []string{q.Pattern}
	pipeline := ""
	if definesPipeline(path) { // the name is no topic's
		topics, globs, stated := plain.StatementInDefinition(body).Names()
		all, patterns = slices.Concat(all, topics, []string{q.DeadLetterTopic}), append(patterns, globs...)
		if path == "/broker/pipelines" {
			pipeline = cmp.Or(q.Name, stated)
		}
		q.Name = ""
	}
	all = append(all, q.Name, q.Topic)
	for _, o := range q.Offsets {
		all = append(all, o.Topic)
	}
	for _, s := range []sources{q.sources, q.Query, q.Join} {
		all = append(all, s.Source.Topic, s.Left.Topic, s.Right.Topic)
		patterns = append(patterns, s.Source.Pattern, s.Left.Pattern, s.Right.Pattern)
	}
	all = append(all, cmp.Or(q.Push, q.Into, q.Pull)) // of a link, only the end that is not its remote's
	return newBodyNames(all, patterns, pipeline)
}

// newBodyNames leaves out the empty and the invalid.
func newBodyNames(topics, patterns []string, pipeline string) *bodyNames {
	topics = slices.DeleteFunc(topics, func(topic string) bool { return !engine.ValidName(topic) })
	patterns = slices.DeleteFunc(patterns, func(glob string) bool { return glob == "" })
	return &bodyNames{slices.Clone(slices.Compact(topics)), pipeline, patterns}
}
