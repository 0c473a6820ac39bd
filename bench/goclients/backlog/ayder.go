package main

import "ayder/client"

func fillAyder(address, topic string, count int) error {
	c, err := client.New(address, client.Options{Token: "dev"})
	if err != nil {
		return err
	}
	if err := c.CreateTopic(ctx, topic, 1); err != nil {
		return err
	}
	p := c.NewProducer(ctx, topic, client.ProducerOptions{})
	for i := range count {
		if err := p.Send(ctx, client.Message{Value: numbered(i)}); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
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
