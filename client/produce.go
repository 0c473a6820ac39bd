package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// ProduceOption changes one call of Produce, ProduceBatch or Atomic.
type ProduceOption struct{ name, value string }

// ToPartition chooses the partition, whatever the key.
func ToPartition(n int) ProduceOption { return ProduceOption{"partition", strconv.Itoa(n)} }

// IdempotencyKey replaces the random key of a call with one that names the event, such as "order-17-paid". The call
// itself can then be repeated, even by another process, for as long as the server remembers the key.
func IdempotencyKey(key string) ProduceOption { return ProduceOption{"idempotency_key", key} }

// Produce stores a message, and returns once it is durable. All attempts have the same idempotency key, so the
// message is stored once. A rocket topic has no such keys: there a lost response is [ErrUncertain].
func (c *Client) Produce(ctx context.Context, topic string, m Message, options ...ProduceOption) (Position, error) {
	if m.Null || len(m.Headers) > 0 || !m.Time.IsZero() || m.Delay > 0 || len(m.Key) > urlKeyMax {
		a, err := c.produceLines(ctx, topic, m.appendLine(nil), false, options)
		return a.position(0), err
	}
	if err := ctx.Err(); err != nil {
		return Position{}, err
	}
	key := rand.Text()
	at, begun, ok := c.produceQuickly(topic, key, &m, options)
	if ok {
		return at, nil
	}
	q := produceRequest(topic, "/produce", m.Value, options)
	q.begun = begun
	if m.Key != nil {
		q.Query.Set("key", string(m.Key))
	}
	a, err := c.produce(ctx, topic, key, q)
	return a.Position, err
}

// ProduceBatch is like Produce for several messages in one request. Each goes to the partition of its key. The batch is
// stored whole or not at all, except in a rocket topic.
func (c *Client) ProduceBatch(
	ctx context.Context, topic string, messages []Message, options ...ProduceOption,
) ([]Position, error) {
	if len(messages) == 0 {
		return nil, nil
	}
	var b batch
	for i := range messages {
		b.add(&messages[i])
	}
	a, err := c.produceLines(ctx, topic, b.lines, b.keyed, options)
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

// batch is the body of one request.
type batch struct {
	lines []byte
	count int
	keyed bool
}

func (b *batch) add(m *Message) {
	b.lines = m.appendLine(b.lines)
	b.count++
	b.keyed = b.keyed || m.Key != nil
}

// produceLines leaves the routing to the server. It alone knows the current number of partitions, and it splits a
// retry as it did the first attempt, even if the topic has grown in between.
func (c *Client) produceLines(
	ctx context.Context, topic string, lines []byte, route bool, options []ProduceOption,
) (ack, error) {
	q := produceRequest(topic, "/produce-ndjson", lines, options)
	q.Query.Set("envelope", "1")
	if route && !q.Query.Has("partition") {
		q.Query.Set("route", "key")
	}
	return c.produce(ctx, topic, rand.Text(), q)
}

func produceRequest(topic, call string, body []byte, options []ProduceOption) Request {
	path, query := "/broker/topics/"+url.PathEscape(topic)+call, url.Values{}
	for _, o := range options {
		query.Set(o.name, o.value)
	}
	return Request{Method: http.MethodPost, Path: path, Query: query, Body: body, Idempotent: true, produces: true}
}

// produce sends q with the idempotency key, unless it has the caller's or the topic takes none.
func (c *Client) produce(ctx context.Context, topic, key string, q Request) (a ack, err error) {
	if q.Query.Has("idempotency_key") {
		err = c.DoJSON(ctx, q, &a)
		return a, err
	}
	if _, rocket := c.rockets.Load(topic); !rocket || q.begun != nil {
		q.Query.Set("idempotency_key", key)
		if err = c.DoJSON(ctx, q, &a); !errors.Is(err, Code("needs_sealed")) {
			return a, err
		}
		q.Query.Del("idempotency_key")
		c.rockets.Store(topic, true)
	}
	q.Idempotent, q.begun = false, nil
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
	Duplicate   bool
	Count       int
	FirstOffset uint64   `json:"first_offset"`
	Offsets     []uint64 // only if the messages are in several partitions
	Partitions  []int
}

func (a *ack) position(i int) Position {
	if i < min(len(a.Partitions), len(a.Offsets)) {
		return Position{a.Partitions[i], a.Offsets[i]}
	}
	return Position{a.Partition, a.FirstOffset + uint64(i)}
}
