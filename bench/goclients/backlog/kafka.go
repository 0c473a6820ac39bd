package main

import (
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fillKafka compresses nothing: these values would shrink as no real ones do, and kafkajs cannot read Snappy.
func fillKafka(address, topic string, count int) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := kadm.NewClient(c).CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		return err
	}
	first := kgo.AbortingFirstErrPromise(c)
	for i := range count {
		c.Produce(ctx, &kgo.Record{Value: numbered(i)}, first.Promise())
	}
	return first.Err()
}

func readKafka(address, topic, group string, t *tally) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	for err == nil {
		fetches := c.PollFetches(ctx)
		fetches.EachRecord(func(record *kgo.Record) { t.take(record.Value) })
		err = fetches.Err()
	}
	return err
}
