// This is group/main.go with franz-go, which only the module tools/kafka has. With an empty name it joins no group, and
// keeps its positions to itself. Of the client's defaults it changes only the pauses.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const pause = 50 * time.Millisecond

type object = map[string]any

func main() {
	group, topics := os.Args[2], os.Args[3:]
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ConsumeTopics(topics...),
		kgo.MetadataMinAge(pause), kgo.RetryBackoffFn(func(int) time.Duration { return pause }),
		kgo.FetchMaxWait(5 * pause),
	}
	if group != "" {
		options = append(options, kgo.ConsumerGroup(group), kgo.InstanceID("only"),
			kgo.HeartbeatInterval(5*pause), kgo.AutoCommitInterval(5*pause))
	}
	c, err := kgo.NewClient(options...)
	if err != nil {
		log.Fatal(err)
	}
	in, out := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	report := func(line object) {
		if out.Encode(line) != nil || !in.Scan() {
			os.Exit(0)
		}
	}
	for {
		fetches := c.PollFetches(context.Background())
		c.PauseFetchTopics(topics...) // or it would find the restored server while the program is busy
		fetches.EachError(func(_ string, _ int32, err error) { report(describe(err)) })
		for r := range fetches.RecordsAll() {
			report(object{"topic": r.Topic, "partition": r.Partition, "offset": r.Offset, "value": string(r.Value)})
		}
		c.ResumeFetchTopics(topics...)
	}
}

func describe(err error) object {
	loss, ok := errors.AsType[*kgo.ErrDataLoss](err)
	if !ok {
		return object{"error": err.Error()}
	}
	return object{"resets": []object{{
		"topic": loss.Topic, "partition": loss.Partition, "reason": "restored", "from": loss.ConsumedTo, "to": loss.ResetTo,
	}}}
}
