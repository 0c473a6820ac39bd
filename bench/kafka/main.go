// Command kafka measures the Kafka port: beside the HTTP port of the same server, and beside Kafka itself with the
// same client. It starts the servers, takes the loads in turns, and prints the medians as a table.
//
//	make build && go build -o bin/ ./bench/ayder-bench && tools/kafka/install.sh
//	go run -C bench/kafka .
//
// With the arguments "lines BROKERS TOPIC" it is only a producer, for the suite's part pauses. "go-lines" is the same
// with package client.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"ayder/bench/peers"
	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const recordBytes = 100

var (
	ayder    = flag.String("ayder", "../../bin/ayder", "the server `program`")
	loader   = flag.String("bench", "../../bin/ayder-bench", "the ayder-bench `program`")
	file     = flag.String("json", "", "`file` for the figures")
	jars     = flag.String("kafka", "../../bin/kafka/broker", "`directory` with Kafka's jars; empty: leave Kafka out")
	dir      = flag.String("dir", "", "`directory` for the servers' data; empty: that for temporary files")
	rounds   = flag.Int("rounds", 5, "rounds that count")
	warmup   = flag.Int("warmup", 2, "rounds before them, for the JVM")
	records  = flag.Int("records", 2_000_000, "records of a load in batches")
	duration = flag.Duration("d", 2*time.Second, "how long a load of single records lasts")
)

// load is one row of the table. run returns messages per second.
type load struct {
	name, server string
	run          func() (float64, error)
	rates        []float64
}

func main() {
	flag.Parse()
	producers := map[string]func(servers, topic string) error{"lines": produceLines, "go-lines": produceLinesOverHTTP}
	if produce := producers[flag.Arg(0)]; produce != nil {
		if err := produce(flag.Arg(1), flag.Arg(2)); err != nil {
			log.Fatal(err)
		}
		return
	}
	work, err := os.MkdirTemp(*dir, "kafka-bench")
	if err == nil {
		err = errors.Join(measure(work), os.RemoveAll(work))
	}
	if err != nil {
		log.Fatal(err)
	}
}

func measure(work string) (err error) {
	http, ours, stop, err := startAyder(work)
	defer stop()
	if err != nil {
		return err
	}
	loads := slices.Concat(kafkaLoads("ayder, Kafka port", ours, nil), singleLoads(ours), httpLoads(http))
	if *jars != "" {
		theirs, stop, err := startKafka(work)
		defer stop()
		if err != nil {
			return err
		}
		loads = slices.Concat(loads, kafkaLoads("Kafka, synced", theirs, new("1")),
			kafkaLoads("Kafka, defaults (no sync)", theirs, nil))
	}
	return takeTurns(work, loads)
}

func takeTurns(work string, loads []*load) error {
	for round := -*warmup; round < *rounds; round++ {
		for _, l := range loads {
			if err := exec.Command("sync", "-f", work).Run(); err != nil { // Kafka leaves dirty pages
				return err
			}
			rate, err := l.run()
			if err != nil {
				return fmt.Errorf("%s, %s: %w", l.server, l.name, err)
			}
			log.Printf("round %d: %s, %s: %.0f", round, l.server, l.name, rate)
			if round >= 0 {
				l.rates = append(l.rates, rate)
			}
		}
	}
	facts := result.Facts{}
	fmt.Println("| server | load | messages/s | least | most |\n|---|---|--:|--:|--:|")
	for _, l := range loads {
		facts.Add(l.server+": "+l.name, l.rates...)
		slices.Sort(l.rates)
		fmt.Printf("| %s | %s | %.0f | %.0f | %.0f |\n",
			l.server, l.name, l.rates[len(l.rates)/2], l.rates[0], l.rates[len(l.rates)-1])
	}
	if batchRecords > 0 {
		fmt.Printf("\nfranz-go's batches to ayder had %d records on average.\n", batchRecords)
	}
	return facts.Save(*file)
}

func startAyder(work string) (http, kafka []string, stop func(), err error) {
	addr, err := testkit.FreeAddr()
	if err != nil {
		return nil, nil, func() {}, err
	}
	o := proc.Options{Bin: *ayder, Dir: filepath.Join(work, "ayder"), Args: []string{"--kafka-listen", addr}}
	s, err := proc.Start(o)
	if err != nil {
		return nil, nil, func() {}, err
	}
	return []string{s.Addr}, []string{addr}, func() { _ = s.Kill() }, nil
}

func startKafka(work string) (addrs []string, stop func(), err error) {
	var running []*peers.Process
	path, err := filepath.Abs(*jars)
	if err != nil {
		return nil, func() {}, err
	}
	specs, err := peers.Kafka(path, work, 1)
	if err == nil {
		running, err = peers.StartAll(context.Background(), specs, work)
	}
	for _, s := range specs {
		addrs = append(addrs, s.Addr)
	}
	return addrs, func() { _ = peers.KillAll(running) }, err
}
