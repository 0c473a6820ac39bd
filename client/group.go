package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// member is one loop of a [Consumer]. All but its heartbeats runs on the caller's goroutine.
type member struct {
	Group
	client     *Client
	path       string
	header     http.Header // It keeps the group in its topics' cluster, whatever its name.
	budget     Budget
	pageSize   *pageSize
	heartbeats heartbeatState

	joined           bool   // and has not left
	generation       uint64 // A poll with it hands over the partitions that it has revoked.
	progress         map[topicPartition]*progress
	topicsWithOffset []string // the topics in which the group is known to have an offset
	lost             error    // why it has to join again, if the caller's commit has shown that
	forgotten        bool     // messages were yielded that the caller's next commit can no longer cover
	resets           map[topicPartition]*resetState

	batching
	open     []Record    // the batch that is filling
	inOpen   []*progress // of its partitions
	openedAt time.Time
	stopped  bool // by the caller's loop, or at the end

	ends       map[topicPartition]uint64 // for UntilEnd
	othersLeft bool                      // its own partitions were at their ends, but not all
}

// batching is how messages get to the caller.
type batching struct {
	size  int
	wait  time.Duration
	yield func([]Record) bool
	whole bool // the caller gets the list, and each is committed by itself
}

type topicPartition struct {
	Topic     string
	Partition int
}

type pollResponse struct {
	Messages   []envelope
	Partitions []struct {
		topicPartition
		Next      uint64 `json:"next_offset"`
		Committed uint64 `json:"committed_offset"` // only a lower bound, because --commit-is last takes 1 off
		History   string
	}
	Resets     []OffsetReset
	Truncated  bool
	Generation uint64
	Revoked    []topicPartition
}

func (p *pollResponse) histories() map[topicPartition]string {
	all := make(map[topicPartition]string, len(p.Partitions))
	for _, end := range p.Partitions {
		all[end.topicPartition] = end.History
	}
	return all
}

func newMember(c *Client, g Group) *member {
	m := &member{client: c, Group: g, path: "/broker/groups/" + url.PathEscape(g.Name)}
	m.Member, m.Session = cmp.Or(g.Member, "go-"+rand.Text()), positiveOr(g.Session, sessionDefault)
	m.pageSize, m.progress = newPageSize(m.Session), map[topicPartition]*progress{}
	m.resets = map[topicPartition]*resetState{}
	if len(g.Topics) > 0 {
		m.header = http.Header{topicHeader: {url.PathEscape(g.Topics[0])}}
	}
	return m
}

// run is the whole membership, from the first join to the leave.
func (m *member) run(ctx context.Context, b batching) (err error) {
	m.batching = b
	if err := m.join(ctx); err != nil {
		return err
	}
	defer m.leave(ctx)
	defer m.keepAlive(ctx)()
	defer func() { err = m.finish(ctx, err) }() // also if the body panics
	for err == nil && !m.stopped {
		if err = m.page(ctx); lostPartitions(err) {
			m.client.warn("group %s: joining again, and what was not committed will be repeated: %w", m.Name, err)
			m.forget(slices.Collect(maps.Keys(m.progress)))
			m.open = nil
			m.inOpen = nil
			m.lost = nil
			m.topicsWithOffset = nil
			err = m.join(ctx)
		}
	}
	return err
}

// lostPartitions reports whether some have gone to another member, or with their topic or its history. A server that
// was downgraded refuses the field history.
func lostPartitions(err error) bool {
	codes := []Code{
		ErrFenced, ErrDiverged, "unknown_member", "unknown_group", ErrUnknownTopic, "unknown_partition",
		"unknown_field",
	}
	return err != nil && slices.ContainsFunc(codes, func(c Code) bool { return errors.Is(err, c) })
}

func (m *member) request(call string) Request {
	return Request{Path: m.path + call, Header: m.header, Budget: &m.budget}
}

func (m *member) join(ctx context.Context) error {
	body := object{"member": m.Member, "topics": m.Topics, "session_ms": m.Session.Milliseconds()}
	switch {
	case m.joined: // A topic that has appeared since the first join has only new messages.
	case m.Start.atEnd:
		body["start"] = "latest"
	case !m.Start.time.IsZero():
		body["start"] = object{"ts_ms": max(0, m.Start.time.UnixMilli())}
	}
	var joined struct{ Generation uint64 }
	sentAt := time.Now()
	switch err := m.client.post(ctx, m.request("/join"), body, &joined); {
	case errors.Is(err, Code("unknown_member")): // It was removed again before the server could answer.
		return m.join(ctx)
	case errors.Is(err, Code("unknown_field")):
		return fmt.Errorf("the option Start needs a server of version 0.4.0 or newer: %w", err)
	case err != nil:
		return err
	}
	m.joined, m.generation = true, joined.Generation
	m.heartbeats.setRenewedAt(sentAt)
	for _, s := range m.resets {
		s.rejoined = true
	}
	return nil
}

// leave hands the partitions over at once. If it fails, the end of the session does the same.
func (m *member) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	m.joined = false
	_ = m.client.post(ctx, m.request("/leave"), object{"member": m.Member}, nil)
}

// page polls once, yields the batches that are due, and commits what was handled.
func (m *member) page(ctx context.Context) error {
	ends, err := m.findEnds(ctx)
	if err != nil {
		return err
	}
	p, err := m.poll(ctx)
	if err != nil || p == nil {
		return err
	}
	if err := m.noteResets(ctx, p); err != nil {
		return err
	}
	m.ends = ends                     // They are whole only if it was a member then, which the poll has shown.
	if p.Generation != m.generation { // A partition may now be another of the same name.
		m.generation = p.Generation
		maps.DeleteFunc(m.progress, func(_ topicPartition, at *progress) bool { return at.read.offset <= at.committed })
		m.topicsWithOffset = nil
		for held := range m.progress { // commitFirstOffsets would commit what it holds.
			m.topicsWithOffset = append(m.topicsWithOffset, held.Topic)
		}
	}
	if len(p.Revoked) > 0 { // The next poll has these messages too, and the new owner need not wait for them.
		return m.releaseRevoked(ctx, p.Revoked)
	}
	histories := p.histories()
	if err := m.commitFirstOffsets(ctx, p, histories); err != nil {
		return err
	}
	taken := 0
	for taken < len(p.Messages) && (taken == 0 || !m.heartbeats.hasGenerationAfter(m.generation)) {
		m.take(&p.Messages[taken], histories)
		taken++
		if len(m.open) == m.size {
			if err := m.deliver(ctx); err != nil || m.stopped {
				return err
			}
		}
	}
	atEnd := taken == len(p.Messages) && m.UntilEnd && m.atOwnEnds(p)
	if atEnd || time.Since(m.openedAt) >= m.wait {
		if err := m.deliver(ctx); err != nil || m.stopped {
			return err
		}
	}
	if taken == len(p.Messages) {
		m.skipGaps(p)
	}
	if err := m.commitHandled(ctx); err != nil || !atEnd {
		return err
	}
	return m.stopWithOthers(ctx, p)
}

// poll reads on after all that the member has. An old server cannot do that, so then it yields the open batch instead,
// and returns no page.
func (m *member) poll(ctx context.Context) (*pollResponse, error) {
	q := pollRequest(m.path + "/poll")
	q.Header, q.Budget = m.header, &m.budget
	switch {
	case m.othersLeft:
		q.Wait = othersEvery
	case m.UntilEnd:
		q.Wait = 0
	}
	if len(m.open) > 0 {
		q.Wait = min(q.Wait, max(0, m.wait-time.Since(m.openedAt)))
	}
	q.Query.Set("wait_ms", millis(q.Wait))
	q.Query.Set("member", m.Member)
	q.Query.Set("generation", strconv.FormatUint(m.generation, 10))
	m.pageSize.limit(&q)
	if ahead := m.uncommitted(func(at *progress) historyOffset { return at.read }); len(ahead) > 0 {
		q.Method, q.ReadOnly = http.MethodPost, true
		q.Body, _ = json.Marshal(object{"offsets": ahead}) // These types cannot fail.
	}
	m.heartbeats.setGeneration(0)
	p := new(pollResponse)
	switch err := m.client.DoJSON(ctx, q, p); {
	case !errors.Is(err, Code("method_not_allowed")):
		m.report(resetsOf(err)...)
		return p, err
	case len(m.open) == 0 || m.wait == 0:
		return nil, fmt.Errorf("reading on without a commit needs a server of version 0.4.0 or newer: %w", err)
	}
	m.client.warn("group %s: batches do not wait to fill, because that needs a server of version 0.4.0", m.Name)
	m.wait = 0
	return nil, m.deliver(ctx)
}

// take adds a message to the open batch.
func (m *member) take(e *envelope, histories map[topicPartition]string) {
	if len(m.open) == 0 && m.wait > 0 {
		m.openedAt = time.Now()
	}
	p := topicPartition{e.Topic, e.Partition}
	at, history := m.progressIn(p), histories[p]
	if at.read.offset == at.yielded.offset {
		m.inOpen = append(m.inOpen, at)
	}
	at.read = historyOffset{e.Offset + 1, history}
	m.open = append(m.open, e.record(e.Topic, history))
}

// deliver yields the open batch, if there is one.
func (m *member) deliver(ctx context.Context) error {
	batch, partitions := m.open, m.inOpen
	if len(batch) == 0 {
		return nil
	}
	if err := m.confirmSession(ctx); err != nil {
		return err
	}
	m.open, m.inOpen = batch[:0], partitions[:0]
	if m.whole {
		m.open = nil
	}
	for _, at := range partitions {
		at.yielded = at.read
	}
	if m.stopped = !m.yield(batch); m.stopped {
		return nil
	}
	for _, at := range partitions {
		at.handled = at.yielded
	}
	if m.lost != nil || !m.whole {
		return m.lost
	}
	return m.commitHandled(ctx)
}

// releaseRevoked finishes with the partitions that the next poll gives up.
func (m *member) releaseRevoked(ctx context.Context, revoked []topicPartition) error {
	if err := m.deliver(ctx); err != nil || m.stopped {
		return err
	}
	if err := m.commitHandled(ctx); err != nil {
		return err
	}
	if m.forget(revoked) {
		m.client.warn("group %s: partitions go to another member, which will repeat what was not committed", m.Name)
	}
	return nil
}
