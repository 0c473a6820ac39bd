package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"ayder/internal/binarypage"
)

// Reader describes a read of one partition without a group.
type Reader struct {
	Topic string
	// From is the first message. Offset 0 is the oldest that is left; any other that has been deleted is an error.
	From Position
	// History is the [Record.History] that was stored with the offset. Without it, a restore that came before the read
	// is not noticed.
	History string
	// OnReset is told when the read does not go on where it was, before the records that follow. It is called on the
	// loop's goroutine, after [Options.OnWarning] has been told.
	OnReset func(OffsetReset)
}

// Read is [Client.ReadFrom] for a position without a history.
func (c *Client) Read(ctx context.Context, topic string, from Position) iter.Seq2[Record, error] {
	return c.ReadFrom(ctx, Reader{Topic: topic, From: from})
}

// ReadFrom follows one partition, for programs that store the offset with their results. After a restore, or in a topic
// that was made anew, it goes back to the first message that it has not had. Offsets then come again, with other
// messages.
//
// Like all iterators of this package, it ends quietly with ctx, or after it has yielded an error.
func (c *Client) ReadFrom(ctx context.Context, r Reader) iter.Seq2[Record, error] {
	return iterate(ctx, func(yield func(Record) bool) error {
		read := &partitionRead{Reader: r, client: c, next: historyOffset{r.From.Offset, r.History}}
		read.pageSize = newPageSize(sessionDefault, pageBytesMax)
		defer read.ahead.drop()
		for {
			p, err := read.nextPage(ctx)
			if err != nil {
				return err
			}
			read.report(p.Resets)
			record := Record{Topic: r.Topic, Position: r.From, History: p.History}
			for p.left() > 0 {
				if err := p.take(&record); err != nil || ctx.Err() != nil || !yield(record) {
					return err
				}
			}
		}
	})
}

// partitionRead is one loop of [Client.ReadFrom].
type partitionRead struct {
	Reader
	client   *Client
	budget   Budget
	pageSize *pageSize
	next     historyOffset
	begun    bool // next is the server's, and no longer the program's
	waits    bool // only behind a page, whose history shows a restore meanwhile
	binary   bool // the last page was
	ahead    pageAhead
}

// nextPage turns a refusal from which the read can go on into an empty page.
func (r *partitionRead) nextPage(ctx context.Context) (p *page, err error) {
	if r.ahead.usable() {
		p, err = r.ahead.await(ctx)
	} else {
		p, err = r.client.fetchPage(ctx, r.request())
	}
	switch {
	case err == nil:
		r.waits, r.binary = true, p.isBinary
	case errors.Is(err, ErrDiverged) && len(resetsOf(err)) > 0:
		p, r.waits = &page{Resets: resetsOf(err), Next: resetsOf(err)[0].To}, false
	case r.next.offset == 0 && earliestIn(err) > 0: // Offset 0 is never an error.
		p, r.waits = &page{Next: earliestIn(err)}, false
		p.Resets = []OffsetReset{{r.Topic, r.From.Partition, ResetDeleted, 0, p.Next}}
	case errors.Is(err, errUnknownParameter) && r.next.history != "":
		p = &page{Next: r.next.offset}
	default:
		return nil, err
	}
	r.next, r.begun = historyOffset{p.Next, p.History}, true
	if p.Truncated {
		q := r.request()
		r.ahead.begin(ctx, func(ctx context.Context) (*page, error) { return r.client.fetchPage(ctx, q) })
	}
	return p, nil
}

func (r *partitionRead) request() Request {
	q := pageRequest(partitionPath(r.Topic, r.From.Partition), http.Header{"Accept": {binarypage.Accept}})
	q.Budget = &r.budget
	r.pageSize.limit(&q)
	q.Query.Set("consistency", "leader") // A follower that is cut off would just have no news.
	if r.binary {
		q.Query.Set("limit", strconv.Itoa(binaryPageMessages))
	}
	if !r.waits {
		q.Query.Del("wait_ms")
	}
	if r.begun {
		r.next.setIn(q.Query)
	} else {
		r.next.setFirstIn(q.Query)
	}
	return q
}

func (r *partitionRead) report(resets []OffsetReset) {
	for _, reset := range resets {
		r.client.warn("%v", reset)
		if r.OnReset != nil {
			r.OnReset(reset)
		}
	}
}

// earliestIn returns the earliest offset that an offset_gone names, and otherwise 0.
func earliestIn(err error) uint64 {
	var fields struct {
		Earliest uint64 `json:"earliest_offset"`
	}
	if e, ok := errors.AsType[*Error](err); ok && e.Code == "offset_gone" {
		_ = json.Unmarshal(e.Body, &fields) // Its code was read from there.
	}
	return fields.Earliest
}

// CheckOffset is for programs that store offsets. It takes the offset after a record, and the record's history. The
// result is nil unless a restore has taken that record back, or its topic was made anew: then other messages get the
// offsets from [OffsetReset.To] on. Without a history, it is always nil.
func (c *Client) CheckOffset(ctx context.Context, topic string, next Position, history string) (*OffsetReset, error) {
	if history == "" {
		return nil, nil
	}
	q := Request{Path: partitionPath(topic, next.Partition)}
	q.Query = url.Values{"limit": {"1"}, "consistency": {"leader"}}
	historyOffset{next.Offset, history}.setFirstIn(q.Query)
	switch _, err := c.Do(ctx, q); {
	case errors.Is(err, ErrDiverged) && len(resetsOf(err)) > 0:
		return &resetsOf(err)[0], nil
	case errors.Is(err, Code("offset_gone")), errors.Is(err, errUnknownParameter):
		return nil, nil
	default:
		return nil, err
	}
}

// errUnknownParameter is how an older server refuses what it lacks, such as a history from before a downgrade.
const errUnknownParameter Code = "unknown_parameter"

// historyOffset is the offset of the next message, with the history of the page that it came from.
type historyOffset struct {
	offset  uint64
	history string
}

// setFirstIn is setIn for a program's offset, where 0 stands for the oldest message that is left.
func (at historyOffset) setFirstIn(query url.Values) {
	if at.offset == 0 { // Nothing comes before it that a restore could take back.
		query.Set("offset", "earliest")
		return
	}
	at.setIn(query)
}

func (at historyOffset) setIn(query url.Values) {
	query.Set("offset", strconv.FormatUint(at.offset, 10))
	if at.history != "" {
		query.Set("history", at.history)
	}
}

func partitionPath(topic string, partition int) string {
	return fmt.Sprintf("/broker/consume/%s/ayder-client/%d", url.PathEscape(topic), partition)
}

func pollRequest(path string) Request {
	query := url.Values{"encoding": {"b64"}, "limit": {strconv.Itoa(pageMessages)}, "wait_ms": {millis(pollWait)}}
	return Request{Path: path, Query: query, Wait: pollWait}
}

// pageRequest is a pollRequest for fetchPage.
func pageRequest(path string, header http.Header) Request {
	q := pollRequest(path)
	q.Header, q.readsPage = header, true
	return q
}

// iterate makes an iterator of a loop. The loop's error comes last, unless the caller has stopped it.
func iterate[T any](ctx context.Context, loop func(yield func(T) bool) error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		more := true
		err := loop(func(v T) bool {
			more = yield(v, nil)
			return more
		})
		if err != nil && more && !errors.Is(err, ctx.Err()) {
			var none T
			yield(none, err)
		}
	}
}
