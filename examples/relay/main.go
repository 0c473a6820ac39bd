// Relay copies one topic to another. A batch is committed only when its copies are stored, so after a failure or a kill
// the next run repeats it.
//
//	go run ./examples/relay FROM TO
package main

import (
	"cmp"
	"context"
	"log"
	"os"
	"os/signal"
	"time"

	"ayder/client"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: relay FROM TO")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	server, token := cmp.Or(os.Getenv("AYDER_SERVER"), "127.0.0.1:1109"), cmp.Or(os.Getenv("AYDER_TOKEN"), "dev")
	c, err := client.New(server, client.Options{Token: token})
	if err == nil {
		err = relay(ctx, c, os.Args[1], os.Args[2])
	}
	if err != nil {
		log.Fatal(err)
	}
}

func relay(ctx context.Context, c *client.Client, from, to string) error {
	sending := context.WithoutCancel(ctx) // Ctrl-C lets the current batch finish.
	producer := c.NewProducer(sending, to, client.ProducerOptions{})
	group := client.Group{Name: "relay", Topics: []string{from}}
	for batch, err := range c.Batches(ctx, group, 500, 10*time.Millisecond) {
		if err != nil {
			return err
		}
		for _, r := range batch {
			if err := producer.Send(sending, r.Message); err != nil {
				return err
			}
		}
		if err := producer.Flush(sending); err != nil {
			return err
		}
	}
	return nil
}
