package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strconv"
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
		q := pollRequest(partitionPath(r.Topic, r.From.Partition))
		q.Budget = new(Budget)
		q.Query.Set("consistency", "leader") // A follower that is cut off would just have no news.
		q.Query.Del("wait_ms")               // It waits only behind a page, whose history shows a restore meanwhile.
		next := historyOffset{r.From.Offset, r.History}
		next.setFirstIn(q.Query)
		for {
			var page struct {
				Messages []envelope
				Next     uint64 `json:"next_offset"`
				History  string
				Resets   []OffsetReset
			}
			switch err := c.DoJSON(ctx, q, &page); {
			case err == nil:
				q.Query.Set("wait_ms", millis(pollWait))
			case errors.Is(err, ErrDiverged) && len(resetsOf(err)) > 0:
				page.Resets = resetsOf(err)
				page.Next = page.Resets[0].To
				q.Query.Del("wait_ms")
			case next.offset == 0 && earliestIn(err) > 0: // Offset 0 is never an error.
				page.Next = earliestIn(err)
				page.Resets = []OffsetReset{{r.Topic, r.From.Partition, ResetDeleted, 0, page.Next}}
				q.Query.Del("wait_ms")
			case errors.Is(err, errUnknownParameter) && next.history != "":
				page.Next = next.offset
			default:
				return err
			}
			for _, reset := range page.Resets {
				c.warn("%v", reset)
				if r.OnReset != nil {
					r.OnReset(reset)
				}
			}
			for i := range page.Messages {
				if ctx.Err() != nil || !yield(page.Messages[i].record(r.Topic, page.History)) {
					return nil
				}
			}
			next = historyOffset{page.Next, page.History}
			next.setIn(q.Query)
		}
	})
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

// errUnknownParameter is how an older server refuses a history that a newer one gave before a downgrade.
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
	query.Del("history")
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
