package api

import (
	"bytes"
	"strings"

	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
)

// pathVarsMax is how many variables a path may have.
const pathVarsMax = 3

// Derived from the table at startup. (Initialised by init because handlers refer to it.)
var (
	routes     []route
	root       *node    // the table as a tree of path segments
	routeOther int      // the number under which requests without a route are recorded
	routeNames []string // labels of metrics and timings, indexed by route number
)

func init() {
	routes = table()
	root = compile(routes)
	routeOther = len(routes)
	for i := range routes {
		routeNames = append(routeNames, routes[i].method.String()+" "+routes[i].path)
	}
	routeNames = append(routeNames, "other")
	cRoutes = compileLikeC(routes)
	compileStatementRoutes(routes)
}

// Routes names the server's calls, such as "GET /health", by their numbers in metrics and timings. The last is "other".
func Routes() []string { return routeNames }

// node is one path segment of the compiled route table; finding a route allocates nothing. A literal segment wins over
// a {variable}, which wins over a {variable...}. The last matches the rest of the path, except for a literal final
// segment.
type node struct {
	literal  map[string]*node
	variable *node
	rest     *node
	byMethod map[httpparse.Method]*route
	allow    string // for 405 and OPTIONS
}

func compile(routes []route) *node {
	top := &node{}
	for i := range routes {
		r := &routes[i]
		r.id = i
		n := top
		for _, seg := range strings.Split(r.path[1:], "/") {
			n = n.child(seg)
			if strings.HasPrefix(seg, "{") {
				r.vars = append(r.vars, strings.Trim(seg, "{.}"))
			}
		}
		if r.needsAudit() {
			r.flags |= audited
		}
		n.add(r.method, r)
		if r.is(safe) {
			n.add(httpparse.QUERY, r)
		}
	}
	return top
}

func (n *node) child(seg string) *node {
	switch {
	case seg == "":
		return n
	case strings.HasSuffix(seg, "...}"):
		if n.rest == nil {
			n.rest = &node{}
		}
		return n.rest
	case strings.HasPrefix(seg, "{"):
		if n.variable == nil {
			n.variable = &node{}
		}
		return n.variable
	}
	if n.literal == nil {
		n.literal = map[string]*node{}
	}
	if n.literal[seg] == nil {
		n.literal[seg] = &node{}
	}
	return n.literal[seg]
}

func (n *node) add(m httpparse.Method, r *route) {
	if n.byMethod == nil {
		n.byMethod, n.allow = map[httpparse.Method]*route{}, "OPTIONS"
	}
	n.byMethod[m] = r
	n.allow += ", " + m.String()
	if m == httpparse.GET {
		n.byMethod[httpparse.HEAD] = r
		n.allow += ", HEAD"
	}
}

// find walks the path. vars are the undecoded segments that matched a {variable}.
//
// It skips an extra slash, but not where a variable belongs: a script with an empty variable must get an error, not a
// different call. The exception is a trailing slash after a complete route: /broker/topics/ lists the topics.
func find(path []byte, vars *[pathVarsMax][]byte) (n *node, nvars int) {
	if len(path) == 0 || path[0] != '/' {
		return nil, 0
	}
	for n = root; len(path) > 0; {
		all := path[1:]
		seg, _, _ := bytes.Cut(all, []byte("/"))
		path = all[len(seg):]
		switch next := n.literalChild(seg); {
		case next != nil:
			n = next
			continue
		case len(all) == 0 && nvars == 0 && n.byMethod != nil: // not /kv/ns/, where a key is missing
			continue
		case n.rest != nil:
			n, seg, path = n.rest.end(all)
		case len(seg) == 0 && (n.variable == nil || (len(path) == 0 && n.byMethod != nil)):
			continue
		case n.variable != nil:
			n = n.variable
		default:
			return nil, 0
		}
		vars[nvars] = seg
		nvars++
	}
	if n.byMethod == nil {
		return nil, 0
	}
	return n, nvars
}

// literalChild also finds a segment whose letters are percent-encoded (RFC 3986 section 6.2.2.2).
func (n *node) literalChild(seg []byte) *node {
	if next := n.literal[string(seg)]; next != nil || n.literal == nil {
		return next
	}
	decoded, err := httpparse.UnescapePath(nil, seg)
	if err != nil {
		return nil
	}
	return n.literal[string(decoded)]
}

// end routes the rest of a path by its last segment, and returns the part that the variable matches. The segment is not
// decoded, so a trailing %2Fmeta belongs to the variable.
func (n *node) end(all []byte) (to *node, seg, path []byte) {
	if i := bytes.LastIndexByte(all, '/'); i > 0 && n.literal != nil {
		if to := n.literal[string(all[i+1:])]; to != nil {
			return to, all[:i], nil
		}
	}
	return n, all, nil
}

// decodePath checks and stores the path's variables.
func (s *scratch) decodePath(x *exchange, vars [][]byte) error {
	for i, v := range vars {
		v, err := s.unescapePath(v)
		if err == nil {
			err = x.putPath(x.route.vars[i], v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *exchange) putPath(name string, v []byte) error {
	a := &x.args
	if a.path != nil {
		a.path[name] = string(v)
	}
	switch name {
	case "topic":
		if x.route.is(topicOrPattern) && bytes.IndexByte(v, '*') >= 0 {
			if string(v) != "*" || !x.route.is(global) { // which means all topics of the cluster that is asked
				a.pattern = v
			}
			return x.CheckWholeGlob(string(v))
		}
		a.topic = v
		return x.CheckTopic(v)
	case "group":
		if strings.HasPrefix(x.route.path, "/broker/queues/") && !engine.ValidName(v) { // topics are named after it
			return problem.BadGroup.With("a queue group's name must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
		}
		return x.putGroup(v)
	case "schedule", "link":
		if !engine.ValidName(v) {
			return problem.BadDefinition.With("name: it must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
		}
		return x.CheckName(name, v)
	case "ns":
		a.namespace = v
		if !engine.ValidName(v) {
			return wire.ErrBadNamespace
		}
		return x.CheckName("namespace", v)
	case "key":
		a.kvKey = v
		if len(v) == 0 || len(v) > engine.KVKeyBytesMax {
			return wire.ErrBadKey.With("a key must be 1 to %d bytes long", engine.KVKeyBytesMax)
		}
	case "stream":
		a.stream = v
		if durable.Reserved(v) {
			return wire.ErrNotFound.With(
				"paths under __ds are reserved for subscriptions, which this server does not support")
		}
		return x.CheckStream(v)
	case "partition":
		n, ok := parseUint(v, 1<<32-1)
		a.partition = uint32(n)
		if !ok {
			return wire.ErrBadParameter.With("partition %q is not a number", v)
		}
	}
	return nil
}

// putGroup follows the path's topic, if it has one.
func (x *exchange) putGroup(name []byte) error {
	a := &x.args
	a.group = name
	switch {
	case !engine.ValidGroup(name):
		return problem.BadGroup
	case x.route.is(optionalGroup):
		if !x.CanAccessGroup(string(a.topic), string(name)) {
			a.group = nil
		}
		return nil
	}
	if err := x.SetGroup(name); err != nil || x.route.vars[0] != "topic" {
		return err
	}
	return x.CheckTopic(a.topic)
}
