package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strconv"
)

// Read follows one partition from a position, without a group: for programs that store the offset with their results.
// Offset 0 is the oldest message that is left; any other offset that has been deleted is an error.
//
// Like all iterators of this package, it ends quietly with ctx, or after it has yielded an error.
func (c *Client) Read(ctx context.Context, topic string, from Position) iter.Seq2[Record, error] {
	return iterate(ctx, func(yield func(Record) bool) error {
		q := pollRequest(fmt.Sprintf("/broker/consume/%s/ayder-client/%d", url.PathEscape(topic), from.Partition))
		q.Budget = new(Budget)
		q.Query.Set("consistency", "leader") // A follower that is cut off would just have no news.
		for next := from.Offset; ; {
			q.Query.Set("offset", strconv.FormatUint(next, 10))
			if next == 0 {
				q.Query.Set("offset", "earliest")
			}
			var page struct {
				Messages []envelope
				Next     uint64 `json:"next_offset"`
			}
			if err := c.DoJSON(ctx, q, &page); err != nil {
				return err
			}
			for i := range page.Messages {
				if ctx.Err() != nil || !yield(page.Messages[i].record(topic)) {
					return nil
				}
			}
			next = page.Next
		}
	})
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
