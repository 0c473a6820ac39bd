package client_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"

	"ayder/client"
)

var (
	ctx  = context.Background()
	c, _ = client.New("node1:1109,node2:1109,node3:1109", client.Options{Token: "secret"})
)

func ExampleProducer() {
	p := c.NewProducer(ctx, "clicks", client.ProducerOptions{InFlight: 4})
	for i := range 1_000_000 {
		m := client.Message{Key: fmt.Append(nil, "user-", i%100), Value: []byte("click")}
		if err := p.Send(ctx, m); err != nil {
			log.Fatal(err)
		}
	}
	if err := p.Flush(ctx); err != nil {
		log.Fatal(err)
	}
}

func ExampleClient_Work() {
	queue := client.Queue{Topic: "signups", Group: "mail", Concurrency: 8}
	err := c.Work(ctx, queue, func(_ context.Context, job client.Job) error {
		var user struct{ Name string }
		if err := json.Unmarshal(job.Value, &user); err != nil {
			return fmt.Errorf("%w: %w", client.ErrReject, err)
		}
		_, err := fmt.Println("welcome", user.Name)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleKV_Watch() {
	flags := map[string][]byte{}
	for change, err := range c.KV("settings").Watch(ctx, "flags/") {
		if err != nil {
			log.Fatal(err)
		}
		switch change.Kind {
		case client.Reset:
			clear(flags)
		case client.Put:
			flags[change.Key] = change.Value
		case client.Delete, client.Expire:
			delete(flags, change.Key)
		}
	}
}

func ExampleClient_DoJSON() {
	var group struct{ Lag int }
	if err := c.DoJSON(ctx, client.Request{Path: "/broker/groups/billing"}, &group); err != nil {
		log.Fatal(err)
	}
	fmt.Println(group.Lag)
}
