// Pool posts each message of a topic to a URL, eight at a time. After a failure or a kill, the next run repeats what
// was not done.
//
//	go run ./examples/pool TOPIC URL
package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"time"

	"ayder/client"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: pool TOPIC URL")
	}
	topic, url := os.Args[1], os.Args[2]
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	server, token := cmp.Or(os.Getenv("AYDER_SERVER"), "127.0.0.1:1109"), cmp.Or(os.Getenv("AYDER_TOKEN"), "dev")
	c, err := client.New(server, client.Options{Token: token})
	if err != nil {
		log.Fatal(err)
	}

	consumer := c.NewConsumer(client.Group{Name: "pool", Topics: []string{topic}, ManualDone: true})
	slots := make(chan struct{}, 8)
	for r, err := range consumer.Records(ctx) { // until Ctrl-C, or a failure
		if err != nil {
			log.Fatal(err)
		}
		slots <- struct{}{}
		go func() {
			defer func() { <-slots }()
			if err := post(url, r.Value); err != nil {
				consumer.Fail(err)
				return
			}
			consumer.Done(r)
		}()
	}
}

var web = http.Client{Timeout: 20 * time.Second}

func post(url string, value []byte) error {
	resp, err := web.Post(url, "application/octet-stream", bytes.NewReader(value))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s says %s", url, resp.Status)
	}
	return nil
}
