package client

import (
	"context"
	"math"
	"net/url"
	"time"
)

// TopicOptions are the settings of a topic. When it is created, a zero value leaves the choice to the server.
type TopicOptions struct {
	Partitions int
	TTL        time.Duration // after which a message is deleted
	MaxBytes   int64         // of each partition
	Compact    bool          // keep only the newest message of each key
	Mode       string        // "sealed", on disk, or "rocket", only in the leader's memory
}

// Topic is what [Client.DescribeTopic] returns.
type Topic struct {
	Name string
	TopicOptions
	Ranges []Range // by partition
}

// Range is what a partition holds.
type Range struct {
	Earliest uint64 `json:"earliest_offset"`
	Next     uint64 `json:"next_offset"` // that of the next message to be stored
	Bytes    int64  `json:"bytes"`
}

// CreateTopic creates a topic, unless it exists with the same settings.
func (c *Client) CreateTopic(ctx context.Context, name string, partitions int) error {
	return c.CreateTopicWith(ctx, name, TopicOptions{Partitions: partitions})
}

// CreateTopicWith is [Client.CreateTopic] with more settings.
func (c *Client) CreateTopicWith(ctx context.Context, name string, o TopicOptions) error {
	body := struct {
		Name       string `json:"name"`
		Partitions int    `json:"partitions,omitzero"`
		TTLMs      int64  `json:"ttl_ms,omitzero"`
		MaxBytes   int64  `json:"max_bytes,omitzero"`
		Compact    bool   `json:"compact,omitzero"`
		Mode       string `json:"mode,omitzero"`
	}{name, o.Partitions, o.TTL.Milliseconds(), o.MaxBytes, o.Compact, o.Mode}
	return c.post(ctx, Request{Path: "/broker/topics", name: name}, body, nil)
}

// DescribeTopic sees every acknowledged write. If there is no such topic, the error matches [ErrUnknownTopic].
func (c *Client) DescribeTopic(ctx context.Context, name string) (Topic, error) {
	var t struct {
		Partitions int
		TTLMs      int64 `json:"ttl_ms"`
		MaxBytes   int64 `json:"max_bytes"`
		Compact    bool
		Mode       string
		Ranges     []Range `json:"partition_list"`
	}
	q := Request{Path: "/broker/topics/" + url.PathEscape(name), Query: url.Values{"consistency": {"leader"}}}
	if err := c.DoJSON(ctx, q, &t); err != nil {
		return Topic{}, err
	}
	ttl := time.Duration(min(t.TTLMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	return Topic{name, TopicOptions{t.Partitions, ttl, t.MaxBytes, t.Compact, t.Mode}, t.Ranges}, nil
}
