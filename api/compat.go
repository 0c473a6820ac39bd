package api

import (
	"errors"
	"strconv"

	"ayder/api/ndjson"
	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
)

// cRoute is a route as it behaves with --compat=c.
type cRoute struct {
	route
	softErrors map[string]string // our codes that are answered with 200, and the C program's names for them
	receipts   bool              // its writes are answered with one (appendReceipt)
}

// cRoutes are indexed like routes.
var cRoutes []cRoute

// compileLikeC lists everything that --compat=c changes about requests.
func compileLikeC(routes []route) []cRoute {
	all := make([]cRoute, len(routes))
	for i := range all {
		c := &all[i]
		c.route = routes[i]
		switch c.path {
		case "/health":
			c.handler = healthLikeC
		case "/metrics", "/metrics_ha":
			c.role = 0
		case "/broker/topics/{topic}/produce", "/broker/commit":
			c.receipts = true
		case "/broker/topics/{topic}/produce-ndjson":
			c.handler, c.receipts = produceLinesLikeC, true
		case "/broker/consume/{topic}/{group}":
			c.handler = linearizableLikeC(c.handler)
		case "/broker/consume/{topic}/{group}/{partition}":
			c.handler = linearizableLikeC(consumeLikeC)
		case "/kv/{ns}/{key...}", "/kv/{ns}/{key...}/meta":
			c.handler, c.receipts = kvLikeC(c.handler), true
			c.softErrors = map[string]string{
				problem.UnknownKey.Code: "not_found", problem.CASMismatch.Code: "cas_mismatch",
				problem.TooLarge.Code: "payload_too_large",
			}
		case "/broker/query", "/broker/join":
			c.softErrors = map[string]string{problem.BadJSON.Code: "invalid_json", problem.BadQuery.Code: "bad_query"}
		}
	}
	return all
}

// routeLikeC chooses the C program's form of r, unless the client opts out.
func (x *exchange) routeLikeC(r *route) *route {
	if x.optsOutOfCompat() {
		return r
	}
	x.flags |= likeC
	return &cRoutes[r.id].route
}

func (x *exchange) optsOutOfCompat() bool { return string(x.req.Lookup("ayder-compat")) == "off" }

func errorLikeC(e *wire.Error, m *meta) *wire.Error {
	code, soft := cRoutes[m.route].softErrors[e.Code]
	if !soft {
		return e
	}
	return &wire.Error{Status: 200, Code: code, Message: e.Message, Fields: e.Fields}
}

// kvLikeC keeps an error's status code where nothing else would distinguish the error from a value.
func kvLikeC(h handler) handler {
	return func(l *loop, x *exchange) (reply, error) {
		if x.args.raw || x.flags&isHead != 0 {
			x.flags &^= likeC
		}
		return h(l, x)
	}
}

func healthLikeC(l *loop, _ *exchange) (reply, error) {
	l.body = append(l.body[:0], `{"ok":1}`...)
	return reply{status: 200, body: l.body}, nil
}

// produceLinesLikeC counts the lines, so that produceNDJSON takes them as checked.
func produceLinesLikeC(l *loop, x *exchange) (_ reply, err error) {
	if x.lines.Count == 0 && !x.args.envelope && !x.args.converts() && len(x.body) > 0 {
		if x.lines, err = ndjson.Count(x.body); err != nil {
			return reply{}, err
		}
	}
	return produceNDJSON(l, x)
}

// withoutQuotes returns what the C program stores for a line: for a JSON string, its contents with the escapes intact.
func withoutQuotes(line []byte) []byte {
	if line[0] != '"' {
		return line
	}
	end := 1
	for ; end < len(line) && line[end] != '"'; end++ {
		if line[end] == '\\' {
			end++
		}
	}
	if end != len(line)-1 {
		return line
	}
	return line[1:end]
}

// linearizableLikeC takes a limit on the time for making a read linearizable as a request to make it so.
func linearizableLikeC(h handler) handler {
	return func(l *loop, x *exchange) (reply, error) {
		if x.args.hasAny(pReadTimeout, pTimeout) && !x.Consistent && !x.wait.routing.answerLocally {
			x.Consistent = true
			x.flags |= hasBatch
			if err := l.broker.CheckCanServe(&x.Request); err != nil {
				return reply{}, err
			}
		}
		return h(l, x)
	}
}

// consumeLikeC continues at the floor, and returns an empty page for offsets that do not exist yet. Streams and long
// polls, which the C program lacks, keep their errors, or their clients would retry in a tight loop.
func consumeLikeC(l *loop, x *exchange) (reply, error) {
	r, err := consume(l, x)
	accept := wire.Preferred(x.req.Accept)
	switch {
	case err == nil, x.args.waitMs > 0, x.args.has(pUntil), accept == wire.EventsType, accept == wire.LinesType:
		return r, err
	case errors.Is(err, problem.OffsetGone):
		x.args.start = startEarliest
		return consume(l, x)
	}
	_, err = l.broker.ConfirmRefusal(&x.Request, err) // an empty page has to be as true as the refusal
	var committed uint64
	if errors.Is(err, problem.OffsetOutOfRange) {
		p, err := l.broker.OpenPartition(&x.Request, x.args.topic, x.args.partition)
		if err != nil {
			return reply{}, err
		}
		committed, _ = p.Committed(x.args.group)
	} else if !errors.Is(err, problem.UnknownTopic) && !errors.Is(err, problem.UnknownPartition) {
		return reply{}, err
	}
	last := l.server.options.CommitIsLast
	pg := page.Page{
		First: x.args.offset, Committed: last.Out(committed), NoCommit: last.Null(committed), Follower: x.Follower,
	}
	pg.Reset(l.body)
	return (&partitionRead{Page: &pg}).reply(l), nil
}

// hasReceipt reports whether a, the answer to the request of m, has one. Deleting a missing key is no write.
func (a *ack) hasReceipt(m *meta) bool {
	return m.flags&likeC != 0 && cRoutes[m.route].receipts && a.refusal == nil &&
		!(a.kind == ackKVDelete && a.duplicate)
}

// awaitsReceipt reports whether a commit may be too little for a's receipt. The followers can commit a write before the
// leader's disk has it, and the C program's checkers count a write without local_fsync as one that never happened.
func (a *ack) awaitsReceipt(x *exchange, l *loop) bool { return a.hasReceipt(&x.meta) && l.clustered() }

func (l *loop) clustered() bool { return l.server.broker.Options().Cluster != nil }

// appendReceipt renders how far a write has come, in the C program's terms. All loops read a partition or a key from
// its owner, which applies a commit before it answers, so a write that is applied there is applied for all.
func appendReceipt(b []byte, o broker.Outcome, clustered bool) []byte {
	synced := o.Durable
	quorum := false
	scope := `"memory"`
	if clustered {
		synced, quorum = o.OwnDisk, o.Durable
		b = jsonscan.AppendUintMember(b, "raft_index", o.Index)
	}
	if quorum {
		scope = `"quorum"`
	} else if synced {
		scope = `"local"`
	}
	b = append(append(b, `,"durability_scope":`...), scope...)
	b = strconv.AppendBool(append(b, `,"local_fsync":`...), synced)
	b = strconv.AppendBool(append(b, `,"quorum_committed":`...), quorum)
	b = strconv.AppendBool(append(b, `,"failover_safe":`...), quorum && o.TwoDisks)
	return strconv.AppendBool(append(b, `,"applied_all_workers":`...), o.Durable || o.Rocket)
}
