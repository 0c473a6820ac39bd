package plain

import (
	"cmp"
	"fmt"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/auth"
	"ayder/internal/health"
	"ayder/internal/metrics"
	"ayder/link"
	"ayder/link/edges"
)

const edgesPerPage = 1000

func (r *Request) recordPush(from link.Sender) {
	if r.Server.Edges != nil && from.Link != broker.MoveLink { // a move ends, and is no edge
		r.Server.Edges.NoteContact(r.Call, r.Path["topic"], edges.Push, from.Link)
	}
}

// recordPull leaves out probes and a topic's move, which have no name.
func (r *Request) recordPull() {
	mayStore := r.As(auth.EveryGroup).CanAccess(r.Path["topic"]) // a view grant changes nothing
	if r.Server.Edges != nil && mayStore && r.Puller != "" {
		r.Server.Edges.NoteContact(r.Call, r.Path["topic"], edges.Pull, r.Puller)
	}
}

func (r *Request) knownEdges() (all []edges.Edge, full bool) {
	if r.Server.Edges == nil {
		return nil, false
	}
	return r.Server.Edges.List(r.Call)
}

// namedEdge has the name by which edges are sorted and paged.
type namedEdge struct {
	edges.Edge
	path string
}

func named(e edges.Edge) namedEdge { return namedEdge{e, e.Topic + "/" + e.Name + "/" + e.Direction} }

// ListEdges shows a page of the links of other servers that call the topics which the token reaches.
func ListEdges(r *Request) (any, error) {
	type answer struct {
		OK    ok          `json:"ok"`
		Edges []namedEdge `json:"edges"`
		pageEnd
	}
	l, err := newListing(r, edgesPerPage, func(e namedEdge) string { return e.path }, map[string]func(namedEdge) uint64{
		"last_contact_ms": func(e namedEdge) uint64 { return e.LastContactMs },
	})
	if err == nil && r.Server.Edges != nil {
		err = r.Server.Edges.Load(r.Call)
	}
	if err != nil {
		return nil, err
	}
	all, _ := r.knownEdges()
	for _, e := range all {
		if e := named(e); l.takes(e.path) {
			l.first.add(e)
		}
	}
	page, end := l.page()
	return answer{Edges: page, pageEnd: end}, nil
}

// ForgetEdge takes a retired edge off the list.
func ForgetEdge(r *Request) (any, error) {
	type answer struct {
		OK      ok   `json:"ok"`
		Deleted bool `json:"deleted"`
	}
	if r.Query["name"] == "" {
		return nil, wire.ErrBadParameter.With("the query parameter name is required")
	}
	t, err := r.Topic(r.Path["topic"])
	if err != nil || r.Server.Edges == nil {
		return answer{}, err
	}
	deleted, err := r.Server.Edges.Forget(r.Call, t, r.Query["name"])
	return answer{Deleted: deleted}, err
}

// observeEdges gives the silent edges their series first, and of those the latest, so that an alert misses no new one.
func observeEdges(r *Request, s *metrics.Sample) {
	all, _ := r.knownEdges()
	if len(all) == 0 {
		return
	}
	silentSince := func(e namedEdge) uint64 {
		if e.State == edges.Silent {
			return e.LastContactMs
		}
		return 0
	}
	first := smallest[namedEdge]{most: metrics.EdgesMax, pace: &r.pace, compare: func(a, b namedEdge) int {
		return cmp.Or(cmp.Compare(silentSince(b), silentSince(a)), cmp.Compare(a.path, b.path))
	}}
	s.EdgesByState = map[string]int{edges.Connected: 0, edges.Expected: 0, edges.Silent: 0}
	for _, e := range all {
		s.EdgesByState[e.State]++
		first.add(named(e))
	}
	for _, e := range first.sorted() {
		s.Edges = append(s.Edges, metrics.Edge{
			Topic: e.Topic, Name: e.Name, Direction: e.Direction,
			Silent: e.State == edges.Silent, LastContactMs: e.LastContactMs,
		})
	}
}

// addEdges makes one notice of all silent edges, since a fleet always has some.
func (r *Request) addEdges(l *health.List) {
	all, full := r.knownEdges()
	silent, latest := 0, edges.Edge{}
	for _, e := range all {
		if e.State != edges.Silent {
			continue
		}
		silent++
		if e.LastContactMs >= latest.LastContactMs {
			latest = e
		}
	}
	const advice = "ayder link list shows all edges, and ayder link forget removes one that is retired"
	if silent > 0 {
		since := time.UnixMilli(int64(latest.LastContactMs)).UTC().Format(time.RFC3339)
		l.Add(health.Problem{
			Kind: health.Edge, Subject: latest.Name, Advice: advice,
			Reason: fmt.Sprintf("the edge %s of topic %s has been silent since %s (silent edges: %d of %d)",
				latest.Name, latest.Topic, since, silent, len(all)),
		})
	}
	if full {
		l.Add(health.Problem{
			Kind: health.Edge, Advice: advice,
			Reason: "the list of edges is full, so new ones are served, but not watched",
		})
	}
}
