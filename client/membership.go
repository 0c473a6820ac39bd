package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"math"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// membership joins a group, keeps the session alive, and leaves.
type membership struct {
	client  *Client
	group   *Group
	id      string
	session time.Duration
	header  http.Header // It keeps the group in its topics' cluster, whatever its name.
	budget  Budget
	wake    signal // the loop's
	joined  bool   // and has not left

	// Heartbeats overlap, so an old one may overwrite what a newer one has found out. That costs only another
	// heartbeat, or a page that ends late.
	renewedAt  atomic.Pointer[time.Time] // when a request was sent that has renewed the session; nil: it has ended
	generation atomic.Uint64             // 0: no heartbeat was answered since the feed has begun
}

func newMembership(c *Client, g *Group, wake signal) *membership {
	m := &membership{client: c, group: g, wake: wake, header: http.Header{}}
	m.id, m.session = cmp.Or(g.Member, "go-"+rand.Text()), positiveOr(g.Session, sessionDefault)
	if len(g.Topics) > 0 {
		m.header.Set(topicHeader, url.PathEscape(g.Topics[0]))
	} else if g.Pattern != "" {
		m.header.Set(topicHeader, url.PathEscape(g.Pattern))
		m.header.Set("Ayder-Assignment", "changes") // A topic that comes or goes then ends no series.
	}
	return m
}

// address makes q a call of the group.
func (m *membership) address(q Request, call string) Request {
	q.Path = groupPath(m.group.Name) + call
	q.Header, q.Budget = m.header, &m.budget
	return q
}

func groupPath(name string) string { return "/broker/groups/" + url.PathEscape(name) }

// post makes a call whose response may have a generation. Of a heartbeat, that is the last in which partitions may have
// moved, if the server tells.
func (m *membership) post(ctx context.Context, call string, body object) (generation uint64, _ error) {
	var now struct {
		Generation, Rebalanced uint64
		Warning                string
	}
	sentAt := time.Now()
	body["member"] = m.id
	err := m.client.post(ctx, m.address(Request{}, call), body, &now)
	if err == nil {
		m.renewedAt.Store(&sentAt)
	}
	if now.Warning != "" && !m.joined {
		m.client.warn("group %s: %s", m.group.Name, now.Warning)
	}
	return cmp.Or(now.Rebalanced, now.Generation), err
}

func (m *membership) join(ctx context.Context) (generation uint64, err error) {
	body := object{"topics": m.group.Topics, "session_ms": m.session.Milliseconds()}
	if m.group.Pattern != "" {
		body["pattern"] = m.group.Pattern
	}
	switch start := m.group.Start; {
	case m.joined: // A topic that has appeared since the first join has only new messages.
	case start.atEnd:
		body["start"] = "latest"
	case !start.time.IsZero():
		body["start"] = object{"ts_ms": max(0, start.time.UnixMilli())}
	}
	switch generation, err = m.post(ctx, "/join", body); {
	case errors.Is(err, Code("unknown_member")): // It was removed again before the server could answer.
		return m.join(ctx)
	case err == nil:
		m.joined = true
	}
	return generation, explainOldServer(err)
}

// leave hands the partitions over at once. If it fails, the end of the session does the same.
func (m *membership) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	m.joined = false
	_, _ = m.post(ctx, "/leave", object{})
}

// keepAlive sends heartbeats until ctx ends. None waits for the one before it, whose response may be stuck behind a
// page or on a dead connection.
func (m *membership) keepAlive(ctx context.Context) {
	var beats sync.WaitGroup
	defer beats.Wait()
	for sleep(ctx, m.session/renewals) {
		beats.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, m.session)
			defer cancel()
			_ = m.heartbeat(ctx) // confirm meets the same failure.
		})
	}
}

// heartbeat names no generation, so it gives up no partition that the program may be handling.
func (m *membership) heartbeat(ctx context.Context) error {
	generation, err := m.post(ctx, "/heartbeat", object{})
	if err == nil {
		m.generation.Store(generation)
	} else if errors.Is(err, Code("unknown_member")) {
		m.renewedAt.Store(nil)
		m.generation.Store(math.MaxUint64)
	}
	m.wake.send()
	return err
}

// confirm asks the server if the session may be about to end, so that no partition has two readers.
func (m *membership) confirm(ctx context.Context) error {
	if at := m.renewedAt.Load(); at != nil && time.Since(*at) < m.session-m.session/renewals {
		return ctx.Err()
	}
	return m.heartbeat(ctx)
}

// changedSince reports whether a heartbeat has shown a later rebalance, or the end of the session.
func (m *membership) changedSince(generation uint64) bool { return m.generation.Load() > generation }

// forgetChanges is for a member that is about to poll, and learns of them that way.
func (m *membership) forgetChanges() { m.generation.Store(0) }
