package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ayder/client"
)

// libraryLoads put package client beside the fastest other client for each job.
func libraryLoads(work string, http, kafka []string) ([]*load, error) {
	c, err := client.New(strings.Join(http, ","), client.Options{Token: "dev"})
	const single, batches = "one in flight, p50 in µs", "batches, messages/s"
	franz := func() (float64, error) {
		t := &topic{addrs: kafka, ours: true}
		rate, err := t.produce()
		return rate, errors.Join(err, deleteTopic(c, t.name))
	}
	loads := []*load{
		{server: "franz-go", name: batches, run: franz},
		{server: "Go", name: batches, run: func() (float64, error) { return producerRate(c, 1) }},
		{server: "Go, 4 in flight", name: batches, run: func() (float64, error) { return producerRate(c, 4) }},
		{server: "Go", name: single, run: func() (float64, error) { return produceLatency(c) }},
	}
	if *wrk != "" {
		run := func() (float64, error) { return wrkLatency(work, http[0]) }
		loads = append(loads, &load{server: "wrk", name: single, run: run})
	}
	return loads, err
}

// deleteTopic also waits until the space is reclaimed, which would otherwise slow the next load.
func deleteTopic(c *client.Client, name string) error {
	return errors.Join(
		c.DoJSON(ctx, client.Request{Method: "DELETE", Path: "/broker/topics/" + name}, nil),
		c.DoJSON(ctx, client.Request{Method: "POST", Path: "/admin/sealed/gc", Body: []byte("{}")}, nil))
}

func producerRate(c *client.Client, inFlight int) (float64, error) {
	if err := c.CreateTopic(ctx, "batches", 1); err != nil {
		return 0, err
	}
	p, value := c.NewProducer(ctx, "batches", client.ProducerOptions{InFlight: inFlight}), randomValues()
	begin := time.Now()
	for i := range *records {
		if err := p.Send(ctx, client.Message{Value: value(i)}); err != nil {
			return 0, err
		}
	}
	err := p.Flush(ctx)
	rate := float64(*records) / time.Since(begin).Seconds()
	return rate, errors.Join(err, deleteTopic(c, "batches"))
}

// produceLatency times whole calls, with their idempotency keys. wrk sends the same bytes each time, without one.
func produceLatency(c *client.Client) (float64, error) {
	var times []time.Duration
	m := client.Message{Value: make([]byte, recordBytes)}
	for begin := time.Now(); time.Since(begin) < *duration; {
		sent := time.Now()
		if _, err := c.Produce(ctx, "single", m, client.ToPartition(0)); err != nil {
			return 0, err
		}
		times = append(times, time.Since(sent))
	}
	slices.Sort(times)
	return times[len(times)/2].Seconds() * 1e6, nil
}

func wrkLatency(work, addr string) (float64, error) {
	script := filepath.Join(work, "wrk.lua")
	text := fmt.Appendf(nil, `wrk.method, wrk.body = "POST", string.rep("m", %d)`, recordBytes)
	if err := os.WriteFile(script, text, 0o644); err != nil {
		return 0, err
	}
	out, err := exec.Command(*wrk, "-t1", "-c1", "-d", fmt.Sprint(max(1, int(duration.Seconds()))), "--latency",
		"-s", script, "-H", "Authorization: Bearer dev", "http://"+addr+"/broker/topics/single/produce?partition=0",
	).CombinedOutput()
	found := regexp.MustCompile(`(?m)^ +50% +(\S+)`).FindSubmatch(out)
	if err != nil || found == nil || strings.Contains(string(out), "Non-2xx") {
		return 0, errors.Join(err, fmt.Errorf("wrk: %s", out))
	}
	median, err := time.ParseDuration(string(found[1]))
	return median.Seconds() * 1e6, err
}
