package main

import (
	"net/http"
	"net/url"

	"ayder/client"
)

const fillBatch = 5000

// fillAyder sends raw lines, which are stored uncompressed like Kafka's. A producer's would shrink as no real ones do.
func fillAyder(address, topic string, count int) error {
	c, err := client.New(address, client.Options{Token: "dev"})
	if err != nil {
		return err
	}
	if err := c.CreateTopic(ctx, topic, 1); err != nil {
		return err
	}
	q := client.Request{
		Method: http.MethodPost, Path: "/broker/topics/" + topic + "/produce-ndjson",
		Query: url.Values{"format": {"raw"}}, AutoKey: true,
	}
	for first := 0; first < count && err == nil; first += fillBatch {
		q.Body = nil
		for i := first; i < min(first+fillBatch, count); i++ {
			q.Body = append(append(q.Body, numbered(i)...), '\n')
		}
		_, err = c.Do(ctx, q)
	}
	return err
}

func readAyder(address, topic, group string, t *tally) error {
	c, err := client.New(address, client.Options{Token: "dev"})
	if err != nil {
		return err
	}
	for record, err := range c.Consume(ctx, client.Group{Name: group, Topics: []string{topic}}) {
		if err != nil {
			return err
		}
		t.take(record.Value)
	}
	return ctx.Err()
}
