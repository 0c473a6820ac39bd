// Command lines is a producer for the suite's part pauses: lines go|franz-go SERVERS TOPIC.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ayder/client"
)

func main() {
	produce := produceLines
	if os.Args[1] == "go" {
		produce = produceLinesOverHTTP
	}
	if err := produce(context.Background(), os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

// produceLines writes each line of the input with franz-go's default settings, and prints its offset.
func produceLines(ctx context.Context, brokers, topic string) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.DefaultProduceTopic(topic),
		kgo.SASL(plain.Auth{User: "bench", Pass: "dev"}.AsMechanism()))
	if err != nil {
		return err
	}
	defer c.Close()
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		r, err := c.ProduceSync(ctx, kgo.StringRecord(input.Text())).First()
		if err != nil {
			return err
		}
		fmt.Println(r.Offset)
	}
	return input.Err()
}

func produceLinesOverHTTP(ctx context.Context, servers, topic string) error {
	c, err := client.New(servers, client.Options{Token: "dev"})
	if err != nil {
		return err
	}
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		at, err := c.Produce(ctx, topic, client.Message{Value: input.Bytes()})
		if err != nil {
			return err
		}
		fmt.Println(at.Offset)
	}
	return input.Err()
}
