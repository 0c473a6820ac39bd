package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/client"
)

const traceHeader, traceValue = "traceparent", "00-5c1f0e7a9b3d42e8a6f4c2d1b0987e35-7d2a91c4e6f08b53-01"

// A library gives each producer and each consumer its own client.
type library interface {
	createTopics(ctx context.Context)
	newProducer(ctx context.Context) producer
	consume(ctx context.Context, group string, got func(value []byte))
}

// A producer batches in the background, and blocks only while its buffer is full.
type producer func(topic int, key, value []byte)

type ayderLibrary struct{ topics []string }

func newAyder() *client.Client { return must(client.New(*addr, client.Options{Token: "dev"})) }

func (l ayderLibrary) createTopics(ctx context.Context) {
	c := newAyder()
	for _, topic := range l.topics {
		check(c.CreateTopic(ctx, topic, *partitions))
	}
}

func (l ayderLibrary) newProducer(ctx context.Context) producer {
	c, each := newAyder(), []*client.Producer{}
	for _, topic := range l.topics {
		each = append(each, c.NewProducer(ctx, topic, client.ProducerOptions{}))
	}
	var headers map[string]string
	if *traced {
		headers = map[string]string{traceHeader: traceValue}
	}
	return func(topic int, key, value []byte) {
		check(each[topic].Send(ctx, client.Message{Key: key, Value: value, Headers: headers}))
	}
}

func (l ayderLibrary) consume(ctx context.Context, group string, got func([]byte)) {
	for record, err := range newAyder().Consume(ctx, client.Group{Name: group, Topics: l.topics}) {
		got(must(record, err).Value)
	}
}

type franzLibrary struct{ topics []string }

// newFranz may ask for metadata often. By default it would wait seconds for a new topic.
func newFranz(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(*addr), kgo.MetadataMinAge(100*time.Millisecond))...))
}

func (l franzLibrary) createTopics(ctx context.Context) {
	admin := kadm.NewClient(newFranz())
	check(must(admin.CreateTopics(ctx, int32(*partitions), 1, nil, l.topics...)).Error())
	// Kafka creates the partitions after it has answered.
	for ; ; time.Sleep(100 * time.Millisecond) {
		if ends, err := admin.ListEndOffsets(ctx, l.topics...); err == nil && ends.Error() == nil {
			return
		}
	}
}

func (l franzLibrary) newProducer(ctx context.Context) producer {
	codec := kgo.SnappyCompression()
	if *zstd {
		codec = kgo.ZstdCompression().WithLevel(1)
	}
	c := newFranz(kgo.ProducerLinger(*linger), kgo.ProducerBatchCompression(codec))
	var headers []kgo.RecordHeader
	if *traced {
		headers = []kgo.RecordHeader{{Key: traceHeader, Value: []byte(traceValue)}}
	}
	return func(topic int, key, value []byte) {
		record := &kgo.Record{Topic: l.topics[topic], Key: key, Value: value, Headers: headers}
		c.Produce(ctx, record, func(_ *kgo.Record, err error) { check(err) })
	}
}

func (l franzLibrary) consume(ctx context.Context, group string, got func([]byte)) {
	for c := newFranz(kgo.ConsumerGroup(group), kgo.ConsumeTopics(l.topics...)); ; {
		fetches := c.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { got(r.Value) })
	}
}
