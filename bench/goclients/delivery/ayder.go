package main

import (
	"context"
	"strings"

	"ayder/client"
)

type ayderSystem struct{ client *client.Client }

func connectAyder(ctx context.Context, addrs []string) (system, error) {
	c, err := client.New(strings.Join(addrs, ","), client.Options{Token: "dev"})
	if err != nil {
		return nil, err
	}
	return ayderSystem{c}, c.CreateTopic(ctx, topic, 1)
}

func (s ayderSystem) produce(ctx context.Context, value []byte) error {
	_, err := s.client.Produce(ctx, topic, client.Message{Value: value})
	return err
}

func (s ayderSystem) consume(ctx context.Context, got func([]byte)) error {
	for record, err := range s.client.Consume(ctx, client.Group{Name: group, Topics: []string{topic}}) {
		if err != nil {
			return err
		}
		got(record.Value)
	}
	return nil
}
