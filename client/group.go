package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Group describes a member of a consumer group.
type Group struct {
	Name   string
	Topics []string
	// Member must be unique in the group. The default is random. With a fixed one, a program that restarts after a
	// crash gets its partitions back at once.
	Member string
	// Session is how long a member that has died keeps its partitions. The default is 10 seconds.
	Session time.Duration
}

// Consume joins a group and yields the messages of its share of the partitions, each at least once and in order.
//
// A message counts as handled when the loop asks for the next. Handled messages are committed after each page, and
// when the loop ends. So if the body breaks, returns or panics, its message is delivered again; to stop after a
// message, cancel ctx. The body may take any time, because the session is renewed in the background.
// If the commit after the end of ctx fails, the loop gets that error.
func (c *Client) Consume(ctx context.Context, g Group) iter.Seq2[Record, error] {
	return iterate(ctx, func(yield func(Record) bool) error {
		m := member{client: c, Group: g, path: "/broker/groups/" + url.PathEscape(g.Name)}
		m.Member, m.Session = cmp.Or(g.Member, "go-"+rand.Text()), positiveOr(g.Session, sessionDefault)
		if len(g.Topics) > 0 {
			m.header = http.Header{topicHeader: {url.PathEscape(g.Topics[0])}}
		}
		defer m.leave(ctx)
		for !m.stopped {
			err := m.join(ctx)
			for err == nil && !m.stopped {
				err = m.page(ctx, yield)
			}
			if !lostPartitions(err) {
				return err
			}
		}
		return nil
	})
}

type member struct {
	Group
	client     *Client
	path       string
	header     http.Header // It keeps the group in its topics' cluster, whatever its name.
	generation uint64      // Sending it releases the partitions that it has revoked.
	stopped    bool        // by the caller's loop
}

type topicPartition struct {
	topic     string
	partition int
}

// lostPartitions reports whether some have gone to another member, or with their topic.
func lostPartitions(err error) bool {
	return errors.Is(err, Code("fenced")) || errors.Is(err, Code("unknown_member")) ||
		errors.Is(err, ErrUnknownTopic) || errors.Is(err, Code("unknown_partition"))
}

func (m *member) post(ctx context.Context, call string, body object, result any) error {
	return m.client.post(ctx, Request{Path: m.path + call, Header: m.header}, body, result)
}

func (m *member) join(ctx context.Context) error {
	var joined struct{ Generation uint64 }
	body := object{"member": m.Member, "topics": m.Topics, "session_ms": m.Session.Milliseconds()}
	err := m.post(ctx, "/join", body, &joined)
	m.generation = joined.Generation
	return err
}

// leave hands the partitions over at once. If it fails, the end of the session does the same.
func (m *member) leave(ctx context.Context) {
	if m.generation != 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = m.post(ctx, "/leave", object{"member": m.Member}, nil)
	}
}

// page polls once, yields the messages and commits those that were handled.
func (m *member) page(ctx context.Context, yield func(Record) bool) (err error) {
	q := pollRequest(m.path + "/poll")
	q.Header = m.header
	q.Query.Set("member", m.Member)
	q.Query.Set("generation", strconv.FormatUint(m.generation, 10))
	var page struct {
		Messages   []envelope
		Generation uint64
	}
	if err := m.client.DoJSON(ctx, q, &page); err != nil {
		return err
	}
	m.generation = page.Generation
	assigned, end := context.WithCancel(ctx)
	defer end()
	beating, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go m.heartbeat(beating, page.Generation, end)

	next := map[topicPartition]uint64{}
	defer func() { err = m.commit(ctx, next) }()
	for i := 0; i < len(page.Messages) && assigned.Err() == nil; i++ {
		e := &page.Messages[i]
		if m.stopped = !yield(e.record(e.Topic)); m.stopped {
			break
		}
		next[topicPartition{e.Topic, e.Partition}] = e.Offset + 1
	}
	return nil
}

// heartbeat keeps the session while a page is handled. It ends the page early if the group has changed, so that a new
// member need not wait for all of it, or if the session may be about to end, so that no partition has two readers.
func (m *member) heartbeat(ctx context.Context, generation uint64, endPage func()) {
	for every := m.Session / renewals; sleep(ctx, every); {
		var now struct{ Generation uint64 }
		late := time.AfterFunc(every, endPage)
		err := m.post(ctx, "/heartbeat", object{"member": m.Member, "generation": generation}, &now)
		late.Stop()
		if err != nil || now.Generation != generation {
			endPage()
		}
	}
}

func (m *member) commit(ctx context.Context, next map[topicPartition]uint64) error {
	if len(next) == 0 {
		return nil
	}
	ctx, cancel := outlast(ctx, cleanupTimeout)
	defer cancel()
	var offsets []object
	for p, offset := range next {
		offsets = append(offsets, object{"topic": p.topic, "partition": p.partition, "offset": offset})
	}
	body := object{"member": m.Member, "generation": m.generation, "offsets": offsets}
	err := m.post(ctx, "/commit", body, nil)
	if err != nil && ctx.Err() != nil { // This must not pass for the quiet end that the caller has asked for.
		return fmt.Errorf("the last commit was not confirmed within %v; %w", cleanupTimeout, ErrUncertain)
	}
	return err
}

// outlast returns a context that ends d after ctx, or d from now if ctx has ended already.
func outlast(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(d, cancel) })
	return later, func() {
		stop()
		cancel()
	}
}
