// Command shapes runs one shape of traffic, with Ayder's Go library or with franz-go, and prints a result.Result. Its
// latency is end to end, and each message counts as a request.
// The suite's parts load and shapes run it once for each measurement.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"ayder/bench/events"
	"ayder/bench/result"
)

var (
	addr       = flag.String("addr", "127.0.0.1:1109", "the server's `address`")
	pid        = flag.Int("pid", 0, "the server's `process`")
	useFranz   = flag.Bool("franz", false, "use franz-go and the Kafka protocol")
	topicCount = flag.Int("topics", 1, "new topics")
	partitions = flag.Int("partitions", 16, "of each topic")
	clients    = flag.Int("clients", 1, "producers, and members of each group")
	groups     = flag.Int("groups", 1, "consumer groups, each of which reads everything")
	rate       = flag.Float64("rate", 0, "messages a second, at random times; 0: as many as possible")
	keyed      = flag.Bool("keyed", true, "messages have random keys")
	traced     = flag.Bool("traced", false, "messages have a traceparent header")
	zstd       = flag.Bool("zstd", false, "franz-go compresses with zstd instead of Snappy")
	linger     = flag.Duration("linger", 5*time.Millisecond, "of franz-go")
	warmup     = flag.Duration("warmup", time.Second, "the same load before, unmeasured")
	duration   = flag.Duration("d", 5*time.Second, "how long to measure")
)

func main() {
	flag.Parse()
	t := &traffic{began: time.Now(), events: events.New(), latencies: result.NewWaits()}
	time.AfterFunc(*warmup+*duration+time.Minute, func() {
		log.Fatalf("timed out: %d consumers joined, %d messages sent, %d received",
			t.joined.Load(), t.sent.Load(), t.received.Load())
	})
	name := fmt.Sprintf("r%x", rand.Uint32())
	var topics []string
	for i := range *topicCount {
		topics = append(topics, fmt.Sprint(name, "-", i))
	}
	var lib library = ayderLibrary{topics}
	if *useFranz {
		lib = franzLibrary{topics}
	}
	ctx := context.Background()
	lib.createTopics(ctx)
	for range *clients {
		t.producers = append(t.producers, lib.newProducer(ctx))
		for group := range *groups {
			go lib.consume(ctx, fmt.Sprint(name, "-g", group), t.newConsumer())
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(t.measure()))
}

// check ends the program, because any failure of any client voids the measurement.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
