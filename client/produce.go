package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// ProduceOption changes one call of Produce, ProduceBatch, Atomic or [KV.Increment].
type ProduceOption struct {
	name, value string // of a query parameter; empty if the option is none
	duplicate   *bool
}

// ToPartition chooses the partition, whatever the key.
func ToPartition(n int) ProduceOption {
	return ProduceOption{name: "partition", value: strconv.Itoa(n)}
}

// IdempotencyKey replaces the client's own key with one that names the event, such as "order-17-paid". The call
// itself can then be repeated, even by another process, for as long as the server remembers the key.
func IdempotencyKey(key string) ProduceOption { return ProduceOption{name: keyParameter, value: key} }

// ReportDuplicate has the call set *duplicate to whether its [IdempotencyKey] had been used before. If so, nothing new
// is stored, and the positions are those of the earlier messages. After a lost response, the earlier use may be this
// call's own first attempt. Without an IdempotencyKey, no call is a duplicate.
func ReportDuplicate(duplicate *bool) ProduceOption { return ProduceOption{duplicate: duplicate} }

func reportDuplicate(options []ProduceOption, duplicate bool) {
	for _, o := range options {
		if o.duplicate != nil {
			*o.duplicate = duplicate
		}
	}
}

func queryOf(options []ProduceOption) url.Values {
	query := url.Values{}
	for _, o := range options {
		if o.name != "" {
			query.Set(o.name, o.value)
		}
	}
	return query
}

// Produce stores a message, and returns once it is durable. All attempts have the same idempotency key, so the
// message is stored once. A rocket topic has no such keys: there a lost response is [ErrUncertain].
func (c *Client) Produce(ctx context.Context, topic string, m Message, options ...ProduceOption) (Position, error) {
	if m.Null || len(m.Headers) > 0 || !m.Time.IsZero() || m.Delay > 0 || len(m.Key) > urlKeyMax {
		a, err := c.produce(ctx, topic, batchRequest(topic, encodeBatch(m), false, options), options)
		return a.position(0), err
	}
	if err := ctx.Err(); err != nil {
		reportDuplicate(options, false)
		return Position{}, err
	}
	at, begun, ok := c.produceQuickly(topic, &m, options)
	if ok {
		return at, nil
	}
	q := produceRequest(topic, "/produce", m.Value, options)
	q.begun = begun
	if m.Key != nil {
		q.Query.Set("key", string(m.Key))
	}
	a, err := c.produce(ctx, topic, q, options)
	return a.Position, err
}

// ProduceBatch is like Produce for several messages in one request. Each goes to the partition of its key. The batch is
// stored whole or not at all, except in a rocket topic.
func (c *Client) ProduceBatch(
	ctx context.Context, topic string, messages []Message, options ...ProduceOption,
) ([]Position, error) {
	if len(messages) == 0 {
		reportDuplicate(options, false)
		return nil, nil
	}
	b := encodeBatch(messages...)
	a, err := c.produce(ctx, topic, batchRequest(topic, b, b.keyed, options), options)
	if err != nil {
		return nil, err
	}
	if a.Duplicate && a.Count != b.count {
		return nil, fmt.Errorf("the idempotency key was used for another batch: its count was %d, not %d",
			a.Count, b.count)
	}
	positions := make([]Position, len(messages))
	for i := range positions {
		positions[i] = a.position(i)
	}
	return positions, nil
}

// batchRequest leaves the routing to the server. It alone knows the current number of partitions, and it splits a
// retry as it did the first attempt, even if the topic has grown in between.
func batchRequest(topic string, b *encodedBatch, route bool, options []ProduceOption) Request {
	q := produceRequest(topic, "/produce-ndjson", b.binary.Bytes(), options)
	q.batch = b
	q.Query.Set("envelope", "1")
	if route && !q.Query.Has("partition") {
		q.Query.Set("route", "key")
	}
	return q
}

func produceRequest(topic, call string, body []byte, options []ProduceOption) Request {
	path := "/broker/topics/" + url.PathEscape(topic) + call
	return Request{
		Method: http.MethodPost, Path: path, Query: queryOf(options), Body: body, AutoKey: true, produces: true,
	}
}

// produce sends q with an idempotency key, unless the topic takes none and the caller has chosen none.
func (c *Client) produce(ctx context.Context, topic string, q Request, options []ProduceOption) (a ack, err error) {
	if q.Query.Has(keyParameter) {
		err = c.DoJSON(ctx, q, &a)
		reportDuplicate(options, a.Duplicate)
		return a, err
	}
	reportDuplicate(options, false)
	if _, rocket := c.rockets.Load(topic); !rocket || q.begun != nil {
		if err = c.DoJSON(ctx, q, &a); !errors.Is(err, Code("needs_sealed")) {
			return a, err
		}
		c.rockets.Store(topic, true)
	}
	q.AutoKey, q.begun = false, nil
	err = c.DoJSON(ctx, q, &a)
	if a.Sealed { // The topic has been recreated.
		c.rockets.Delete(topic)
	}
	return a, err
}

// ack is the response to a produce.
type ack struct {
	Position
	Sealed      bool
	Durable     bool
	Duplicate   bool
	Count       int
	FirstOffset uint64   `json:"first_offset"`
	Offsets     []uint64 // only if the messages are in several partitions
	Partitions  []uint64
}

// decode overwrites body. It reads the arrays itself: encoding/json would take a tenth of a busy producer's time.
func (a *ack) decode(body []byte) error {
	a.Offsets, body = cutNumbers(body, `,"offsets":[`)
	a.Partitions, body = cutNumbers(body, `,"partitions":[`)
	return json.Unmarshal(body, a)
}

// cutNumbers removes the member that begins so, if it has the form that the server writes.
func cutNumbers(body []byte, begin string) (numbers []uint64, rest []byte) {
	before, after, _ := bytes.Cut(body, []byte(begin))
	text, after, found := bytes.Cut(after, []byte("]"))
	if !found {
		return nil, body
	}
	numbers = make([]uint64, 0, bytes.Count(text, []byte(","))+1)
	for digits := range bytes.SplitSeq(text, []byte(",")) {
		n, err := strconv.ParseUint(string(digits), 10, 64)
		if err != nil {
			return nil, body
		}
		numbers = append(numbers, n)
	}
	return numbers, append(before, after...)
}

func (a *ack) position(i int) Position {
	if i < min(len(a.Partitions), len(a.Offsets)) {
		return Position{int(a.Partitions[i]), a.Offsets[i]}
	}
	return Position{a.Partition, a.FirstOffset + uint64(i)}
}
