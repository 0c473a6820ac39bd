package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"ayder/internal/binarypage"
)

// series is a member's place in a series of polls. The server remembers where each page has ended, so neither a request
// nor a response lists the partitions without news.
type series struct {
	token     string // of the last page; empty: the next poll begins a series
	ahead     pageAhead
	refusedAt time.Time // by an older server
}

// end makes the next poll go on from the member's own offsets.
func (s *series) end() {
	s.token = ""
	s.ahead.drop()
}

// partitionEnd is where a poll's page ends in one partition.
type partitionEnd struct {
	topicPartition
	Next      uint64 `json:"next_offset"`
	Committed uint64 `json:"committed_offset"` // only a lower bound, because --commit-is last takes 1 off
	History   string
	Count     uint32 // only in a binary page
}

// messageRun is the consecutive messages of one partition in a poll's page.
type messageRun struct {
	topicPartition
	history string
	first   uint64
	count   int
}

// poll reads on after all that the member has. It returns no page if it is to be called again.
func (m *member) poll(ctx context.Context) (*page, error) {
	continues := m.series.token != ""
	p, err := m.awaitPage(ctx)
	if failure := m.backgroundFailure(); failure != nil {
		return nil, failure
	}
	switch {
	case err == nil:
		m.series.token, p.continues = p.Token, continues
		return p, nil
	case continues && errors.Is(err, Code("page_unknown")):
		m.series.end()
		return nil, nil
	case errors.Is(err, errUnknownParameter) && mayTryAgain(m.series.refusedAt):
		m.series = series{refusedAt: time.Now()}
		return nil, nil
	case errors.Is(err, Code("method_not_allowed")):
		return nil, m.adaptToOldServer(ctx, err)
	}
	m.stopBackground() // A commit that it has made came before these resets.
	m.report(resetsOf(err)...)
	return nil, err
}

// mayTryAgain reports whether to use a parameter that an older server has refused. It may have been upgraded since.
func mayTryAgain(refusedAt time.Time) bool { return time.Since(refusedAt) >= upgradeEvery }

// awaitPage gives up when a commit fails in the background.
func (m *member) awaitPage(ctx context.Context) (*page, error) {
	ctx, cancel := m.background.untilFailure(ctx)
	defer cancel()
	if m.series.ahead.usable() {
		return m.series.ahead.await(ctx)
	}
	m.heartbeats.setGeneration(0)
	return m.client.fetchPoll(ctx, m.nextPoll(m.timeToWait()))
}

// fetchAhead asks for the page after p, if the server has one. The request names p's generation, so p must revoke
// nothing.
func (m *member) fetchAhead(ctx context.Context, p *page) {
	if p.Truncated && m.series.token != "" {
		q := m.nextPoll(0)
		m.series.ahead.begin(ctx, func(ctx context.Context) (*page, error) { return m.client.fetchPoll(ctx, q) })
	}
}

func (m *member) timeToWait() time.Duration {
	wait := pollWait
	switch {
	case m.othersLeft:
		wait = othersEvery
	case m.UntilEnd:
		wait = 0
	}
	if len(m.open) > 0 {
		wait = min(wait, max(0, m.wait-time.Since(m.openedAt)))
	}
	return wait
}

func (m *member) nextPoll(wait time.Duration) Request {
	q := pageRequest(m.path+"/poll", m.pollHeader)
	q.Wait, q.Budget = wait, &m.budget
	q.Query.Set("wait_ms", millis(wait))
	q.Query.Set("member", m.Member)
	q.Query.Set("generation", strconv.FormatUint(m.generation, 10))
	m.pageSize.limit(&q)
	if mayTryAgain(m.series.refusedAt) {
		q.Query.Set("after", cmp.Or(m.series.token, "start"))
	}
	if m.series.token != "" {
		if !m.CommitEachPage { // With that, a page is what a crash can repeat.
			q.Query.Set("limit", strconv.Itoa(binaryPageMessages))
		}
		return q
	}
	m.noteCommits(m.background.takeConfirmed())
	if read := m.uncommitted(func(at *progress) historyOffset { return at.read }); len(read) > 0 {
		q.Method, q.ReadOnly = http.MethodPost, true
		q.Body, _ = json.Marshal(object{"offsets": read}) // These types cannot fail.
	}
	return q
}

// adaptToOldServer commits or yields what the member holds, because the server reads only from the group's offsets.
func (m *member) adaptToOldServer(ctx context.Context, refusal error) error {
	switch {
	case m.commitsInBackground():
		m.CommitEachPage = true
		return m.commitHandled(ctx)
	case len(m.open) == 0 || m.wait == 0:
		return fmt.Errorf("reading on without a commit needs a server of version 0.4.0 or newer: %w", refusal)
	}
	m.client.warn("group %s: batches do not wait to fill, because that needs a server of version 0.4.0", m.Name)
	m.wait = 0
	return m.deliverBatch(ctx)
}

// fetchPoll is fetchPage, and also finds the page's runs.
func (c *Client) fetchPoll(ctx context.Context, q Request) (*page, error) {
	p, err := c.fetchPage(ctx, q)
	switch {
	case err != nil:
		return nil, err
	case len(p.Messages) > 0:
		p.findJSONRuns()
	case !p.findBinaryRuns():
		return nil, fmt.Errorf("decode the response of %s: %w", q.Path, binarypage.ErrSizes)
	}
	return p, nil
}

// findBinaryRuns reports whether the partitions' counts add up.
func (p *page) findBinaryRuns() bool {
	at := 0
	for _, end := range p.Partitions {
		if uint64(end.Count) > uint64(p.binary.Len()-at) {
			return false
		}
		if count := int(end.Count); count > 0 {
			p.runs = append(p.runs, messageRun{end.topicPartition, end.History, p.binary.Offset(at), count})
			at += count
		}
	}
	return at == p.binary.Len()
}

func (p *page) findJSONRuns() {
	histories := make(map[topicPartition]string, len(p.Partitions))
	for _, end := range p.Partitions {
		histories[end.topicPartition] = end.History
	}
	for i := range p.Messages {
		e := &p.Messages[i]
		if of := (topicPartition{e.Topic, e.Partition}); i == 0 || p.runs[len(p.runs)-1].topicPartition != of {
			p.runs = append(p.runs, messageRun{of, histories[of], e.Offset, 0})
		}
		p.runs[len(p.runs)-1].count++
	}
}
