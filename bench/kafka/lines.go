package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// produceLines writes each line of the input with franz-go's default settings, and prints its offset.
func produceLines(brokers, topic string) error {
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
