package main

import (
	"fmt"
	"strings"
	"time"

	"ayder/test/testkit"
)

// groupClient plays all members of a coordinated group, one after the other, and produces what they read. No partition
// may belong to two of them at once, and each poll continues from the group's committed offset. Members leave, or stay
// silent until their session expires.
type groupClient struct {
	*client
	owned
	n       int
	members [4]handler
}

// handler is what a member knows.
type handler struct {
	joined     bool
	generation int
	handles    map[int]bool // partitions, until
	until      time.Time    // here, unless it is heard of before
	revoked    []int        // those of them that it is to give up
}

// assignment is what every answer to a member has.
type assignment struct {
	Generation        int
	Assigned, Revoked []struct{ Partition int }
}

const sessionMs = 2000

func newGroupClient(c *client) workload { return &groupClient{client: c, owned: owned{topic: c.name}} }

func (g *groupClient) audit() error { return g.compareAll(g.client) }

func (g *groupClient) step() error {
	if g.parts == nil {
		g.parts = make([]part, 1+g.random.IntN(6))
		_, err := g.do(post("/broker/topics", `{"name":%q,"partitions":%d}`, g.topic, len(g.parts)), 201)
		return err
	}
	i := g.random.IntN(len(g.members))
	m := &g.members[i]
	switch {
	case g.oneIn(3):
		return g.produce(g.random.IntN(len(g.parts)))
	case !m.joined:
		return g.callAsMember(m, post("/broker/groups/"+g.name+"/join",
			`{"member":"m%d","topics":[%q],"session_ms":%d}`, i, g.topic, sessionMs), nil)
	case g.oneIn(20):
		*m = handler{}
		_, err := g.do(post("/broker/groups/"+g.name+"/leave", `{"member":"m%d"}`, i), 200, 409)
		return err
	case g.oneIn(100):
		time.Sleep(time.Duration(g.random.IntN(2*sessionMs)) * time.Millisecond)
	case g.oneIn(4):
		return g.callAsMember(m,
			post("/broker/groups/"+g.name+"/heartbeat", `{"member":"m%d","generation":%d}`, i, m.generation), nil)
	}
	return g.poll(m, i)
}

func (g *groupClient) produce(partition int) error {
	g.n++
	n := note{Topic: g.topic, Writer: g.name, N: g.n, Pad: g.random.IntN(padMax)}
	var a testkit.Append
	err := g.json(request{
		method: "POST",
		target: fmt.Sprintf("/broker/topics/%s/produce?partition=%d", g.topic, partition), body: n.value(),
	}, &a)
	if err != nil {
		return err
	}
	return g.stored([]note{n}, a.Partition, a.Offset, a.Durable)
}

// callAsMember asks for a member, and notes what it has to do from now on. A member that was silent for too long has to
// join again.
func (g *groupClient) callAsMember(m *handler, q request, page *testkit.Page) error {
	asked, late := time.Now(), m.until
	r, err := g.do(q, 200, 409)
	if err != nil {
		return err
	}
	if r.Status == 409 {
		if r.ErrorCode() != "unknown_member" || time.Now().Before(late) {
			return fmt.Errorf("%v, of a member until %v: %s", q, late, r.String())
		}
		*m = handler{}
		return nil
	}
	var a assignment
	if err := r.JSON(&a); err != nil {
		return err
	}
	*m = handler{
		joined: true, generation: a.Generation, handles: map[int]bool{}, until: asked.Add(sessionMs * time.Millisecond),
	}
	for _, p := range a.Assigned {
		for i := range g.members {
			if o := &g.members[i]; o != m && o.handles[p.Partition] && time.Now().Before(o.until) {
				return fmt.Errorf("%v: partition %d is handled by member %d: %s", q, p.Partition, i, r.String())
			}
		}
		m.handles[p.Partition] = true
	}
	for _, p := range a.Revoked {
		m.revoked = append(m.revoked, p.Partition)
		m.handles[p.Partition] = true
	}
	if page == nil {
		return nil
	}
	return r.JSON(page)
}

// poll reads as a member, and commits some of what came.
func (g *groupClient) poll(m *handler, i int) error {
	var page testkit.Page
	q := get("/broker/groups/%s/poll?member=m%d&encoding=b64&limit=20&wait_ms=%d", g.name, i, g.random.IntN(20))
	named := g.oneIn(2)
	if named {
		q.target += fmt.Sprintf("&generation=%d", m.generation)
	}
	if err := g.callAsMember(m, q, &page); err != nil {
		return err
	}
	if !named && len(page.Messages) > 0 { // the commits below give up what was revoked
		for _, p := range m.revoked {
			delete(m.handles, p)
		}
	}
	next := map[int]int{}
	for _, message := range page.Messages {
		p := message.Partition
		if !m.handles[p] {
			return fmt.Errorf("%v: a message of partition %d, which it does not handle", q, p)
		}
		if _, begun := next[p]; !begun {
			next[p] = g.parts[p].committed
		}
		if err := g.compare(p, next[p], []testkit.Message{message}); err != nil {
			return fmt.Errorf("%v: %w", q, err)
		}
		next[p]++
	}
	return g.commit(m, i, next)
}

// commit moves the group to the next offsets, with one request for all partitions or with one for each.
func (g *groupClient) commit(m *handler, i int, next map[int]int) error {
	member := fmt.Sprintf(`"member":"m%d","generation":%d`, i, m.generation)
	together := g.oneIn(2)
	var offsets []string
	for p, offset := range next {
		place := fmt.Sprintf(`"topic":%q,"partition":%d,"offset":%d`, g.topic, p, offset)
		if together {
			offsets = append(offsets, "{"+place+"}")
			continue
		}
		q := post("/broker/commit", `{"group":%q,%s,%s}`, g.name, place, member)
		if err := g.sendCommit(m, q, map[int]int{p: offset}); err != nil {
			return err
		}
	}
	if offsets == nil {
		return nil
	}
	q := post("/broker/groups/"+g.name+"/commit", `{"offsets":[%s],%s}`, strings.Join(offsets, ","), member)
	return g.sendCommit(m, q, next)
}

// sendCommit accepts a refusal only if the member's session may have ended. No offset has moved then.
func (g *groupClient) sendCommit(m *handler, q request, next map[int]int) error {
	r, err := g.do(q, 200, 409)
	switch {
	case err != nil:
		return err
	case r.Status == 200:
		for p, offset := range next {
			g.parts[p].committed = offset
		}
	case time.Now().Before(m.until):
		return fmt.Errorf("%v, of a member that handles those partitions: %s", q, r.String())
	}
	return nil
}
