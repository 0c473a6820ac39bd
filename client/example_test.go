package client_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"ayder/client"
)

var (
	ctx  = context.Background()
	c, _ = client.New("node1:1109,node2:1109,node3:1109", client.Options{Token: "secret"})
)

func ExampleProducer() {
	p := c.NewProducer(ctx, "clicks", client.ProducerOptions{
		OnFailure: func(_ context.Context, f *client.Failure) { log.Printf("a click of %s: %v", f.Message.Key, f) },
	})
	for i := range 1_000_000 {
		m := client.Message{Key: fmt.Append(nil, "user-", i%100), Value: []byte("click")}
		if err := p.Send(ctx, m); err != nil {
			log.Fatal(err)
		}
	}
	if err := p.Close(ctx); err != nil {
		log.Fatal(err)
	}
}

func ExampleReportDuplicate() {
	var duplicate bool
	paid := client.Message{Key: []byte("order-17"), Value: []byte("paid")}
	key := client.IdempotencyKey("order-17-paid")
	at, err := c.Produce(ctx, "orders", paid, key, client.ReportDuplicate(&duplicate))
	if err != nil {
		log.Fatal(err)
	}
	if duplicate {
		fmt.Println("it was stored before, at offset", at.Offset)
	}
}

// If the write fails, the next run gets the whole batch again.
func ExampleClient_Batches() {
	group := client.Group{Name: "archive", Topics: []string{"clicks"}}
	for batch, err := range c.Batches(ctx, group, 500, time.Second) {
		if err == nil {
			err = json.NewEncoder(os.Stdout).Encode(batch)
		}
		if err != nil {
			log.Print(err)
			return
		}
	}
}

// Each run handles the next message, if there is one.
func ExampleConsumer_Commit() {
	consumer := c.NewConsumer(client.Group{Name: "one-by-one", Topics: []string{"orders"}, UntilEnd: true})
	for r, err := range consumer.Records(ctx) {
		if err == nil {
			fmt.Println(r)
			err = consumer.Commit(ctx)
		}
		if err != nil {
			log.Print(err)
		}
		break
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

func ExampleClient_SQL() {
	result, err := c.SQL(ctx, "SELECT customer, sum(cents) AS cents FROM orders WHERE _time > $1 GROUP BY customer",
		time.Now().Add(-time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	var totals []struct {
		Customer string
		Cents    int64
	}
	if err := result.Decode(&totals); err != nil {
		log.Fatal(err)
	}
	log.Print(totals)
}

func ExampleClient_DoJSON() {
	var group struct{ Lag int }
	if err := c.DoJSON(ctx, client.Request{Path: "/broker/groups/billing"}, &group); err != nil {
		log.Fatal(err)
	}
	fmt.Println(group.Lag)
}
