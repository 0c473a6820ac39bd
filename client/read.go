package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"time"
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

	// Start, if it is set, counts instead of the offset in From.
	Start Start
	// UntilEnd ends the loop once it has caught up with the partition.
	UntilEnd bool
	// Filter has the server leave out the messages that do not match.
	Filter Filter
}

// Filter selects the messages that meet all of its conditions. The zero value has none.
type Filter struct {
	Key, KeyPrefix      []byte // nil is no condition
	Header, HeaderValue string
	// AnyKey selects the messages that have one of up to 100 keys. nil is no condition, and an empty list is refused.
	AnyKey [][]byte
}

func (f *Filter) setIn(query url.Values) {
	if f.Key != nil {
		query.Set("key", string(f.Key))
	}
	if f.AnyKey != nil && len(f.AnyKey) == 0 { // The server refuses that. Nothing at all would select everything.
		query.Set("any_key", "")
	}
	for _, key := range f.AnyKey {
		query.Add("any_key", string(key))
	}
	if f.KeyPrefix != nil {
		query.Set("key_prefix", string(f.KeyPrefix))
	}
	if f.Header != "" || f.HeaderValue != "" { // The server refuses a value without a name.
		query.Set("header", f.Header+":"+f.HeaderValue)
	}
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
		read := newPartitionRead(c, PageReader{Reader: r}, func(reset OffsetReset) {
			c.warn("%v", reset)
			if r.OnReset != nil {
				r.OnReset(reset)
			}
		})
		return read.run(ctx, func(p *page) error {
			record := Record{Topic: r.Topic, Position: r.From, History: p.History}
			for p.left() > 0 {
				if err := p.take(&record); err != nil {
					return err
				}
				if ctx.Err() != nil || !yield(record) {
					return errStopped
				}
			}
			return nil
		})
	})
}

// CheckOffset is for programs that store offsets. It takes the offset after a record, and the record's history. The
// result is nil unless a restore has taken that record back, or its topic was made anew: then other messages get the
// offsets from [OffsetReset.To] on. Without a history, it is always nil.
func (c *Client) CheckOffset(ctx context.Context, topic string, next Position, history string) (*OffsetReset, error) {
	if history == "" {
		return nil, nil
	}
	q := Request{Path: partitionPath(topic, readerGroup, next.Partition)}
	q.Query = url.Values{"limit": {"1"}, "consistency": {"leader"}}
	historyOffset{next.Offset, history}.setFirstIn(q.Query)
	switch _, err := c.Do(ctx, q); {
	case errors.Is(err, ErrDiverged) && len(resetsOf(err)) > 0:
		return &resetsOf(err)[0], nil
	case errors.Is(err, Code("offset_gone")):
		return nil, nil
	default:
		return nil, explainOldServer(err)
	}
}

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

func partitionPath(topic, group string, partition int) string {
	return fmt.Sprintf("/broker/consume/%s/%s/%d", url.PathEscape(topic), url.PathEscape(group), partition)
}

func pollRequest(path string) Request {
	query := url.Values{"encoding": {"b64"}, "limit": {strconv.Itoa(pageMessages)}, "wait_ms": {millis(pollWait)}}
	return Request{Path: path, Query: query, Wait: pollWait}
}

// pageRequest is the beginning of a request for a feed.
func pageRequest(wait time.Duration) Request {
	q := Request{Query: url.Values{"encoding": {"b64"}}, Wait: wait, readsPage: true, ofFeed: true}
	if wait > 0 {
		q.Query.Set("wait_ms", millis(wait))
	}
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
