package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"ayder/internal/binarypage"
)

// member is one loop of a [Consumer]. It runs on the caller's goroutine, except for its heartbeats, its background
// commits and the page that it fetches ahead.
type member struct {
	Group
	client     *Client
	path       string
	header     http.Header // It keeps the group in its topics' cluster, whatever its name.
	pollHeader http.Header
	budget     Budget
	pageSize   *pageSize
	heartbeats heartbeatState
	series     series

	background      committer // While it runs, joined and generation do not change.
	lingerRefusedAt time.Time // by an older server; only the committer uses it

	joined           bool   // and has not left
	generation       uint64 // A poll with it hands over the partitions that it has revoked.
	progress         map[topicPartition]*progress
	unconfirmed      []*progress // has all that are read beyond their commit, so that no commit looks at the others
	topicsWithOffset []string    // the topics in which the group is known to have an offset
	lost             error       // why it has to join again, if the caller's commit has shown that
	forgotten        bool        // messages were yielded that the caller's next commit can no longer cover
	resets           map[topicPartition]*resetState

	yielding
	open     []Record    // the batch that is filling
	inOpen   []*progress // of its partitions
	openedAt time.Time
	stopped  bool // by the caller's loop, or at the end

	ends       map[topicPartition]uint64        // for UntilEnd
	own        map[topicPartition]historyOffset // where the pages so far end in its partitions
	othersLeft bool                             // its own partitions were at their ends, but not all
}

// yielding is how messages get to the caller: one by one, or in batches.
type yielding struct {
	yieldRecord func(Record) bool
	yieldBatch  func([]Record) bool
	size        int
	wait        time.Duration
}

type topicPartition struct {
	Topic     string
	Partition int
}

func newMember(c *Client, g Group) *member {
	m := &member{client: c, Group: g, path: "/broker/groups/" + url.PathEscape(g.Name)}
	m.Member, m.Session = cmp.Or(g.Member, "go-"+rand.Text()), positiveOr(g.Session, sessionDefault)
	m.pageSize, m.progress = newPageSize(m.Session, pageBytesMax), map[topicPartition]*progress{}
	m.resets = map[topicPartition]*resetState{}
	m.pollHeader = http.Header{"Accept": {binarypage.Accept}}
	if len(g.Topics) > 0 {
		m.header = http.Header{topicHeader: {url.PathEscape(g.Topics[0])}}
		maps.Copy(m.pollHeader, m.header)
	}
	return m
}

// run is the whole membership, from the first join to the leave.
func (m *member) run(ctx context.Context, y yielding) (err error) {
	m.yielding = y
	m.prepareBackground(ctx)
	if err := m.join(ctx); err != nil {
		return err
	}
	defer m.leave(ctx)
	defer m.keepAlive(ctx)()
	defer func() { err = m.finish(ctx, err) }() // also if the body panics
	defer m.series.end()
	for err == nil && !m.stopped {
		if err = m.handlePage(ctx); lostPartitions(err) {
			m.client.warn("group %s: joining again, and what was not committed will be repeated: %w", m.Name, err)
			err = m.rejoin(ctx)
		}
	}
	return err
}

// rejoin drops all that the member holds, so that it reads from the group's offsets.
func (m *member) rejoin(ctx context.Context) error {
	m.stopBackground()
	m.series.end()
	m.series.refusedAt = time.Time{}
	m.forget(slices.Collect(maps.Keys(m.progress)))
	m.open, m.inOpen = nil, nil
	m.lost = nil
	m.topicsWithOffset = nil
	return m.join(ctx)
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
