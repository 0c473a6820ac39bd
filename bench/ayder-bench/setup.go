package main

import (
	"encoding/json"
	"fmt"
	"net/http"

	"ayder/test/testkit"
)

// setUp creates the topic or stream.
//
// What happens before and after the measured phase goes through testkit's client, because it is not timed. Only the
// prefill uses the loop, since a comparison over millions of messages should not wait for its preparation.
func setUp(c *config, d dialect) error {
	if nats, ok := d.(*natsDialect); ok {
		return nats.createStream(c.addr)
	}
	if c.target == "kafka" {
		_, err := await(c.kafkaLeader)
		return err
	}
	if c.target != "ayder" || c.workload == "health" {
		return nil
	}
	body, err := json.Marshal(map[string]any{"name": c.topic, "partitions": max(c.partitions, 1)})
	if err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	status, answer, err := call(c, "POST", "/broker/topics", body)
	if err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	// 409: it is there, with other settings; a missing partition shows up at once.
	if status > 299 && status != http.StatusConflict {
		return fmt.Errorf("create topic: %d %s", status, answer)
	}
	return nil
}

// prefillLines is how many messages one request of the prefill carries.
const prefillLines = 1000

// prefill puts c.prefill messages into every partition, through the loop itself.
func prefill(c *config) error {
	if c.prefill == 0 || c.target != "ayder" {
		return nil
	}
	fill := *c
	fill.workload = "ndjson"
	fill.lines = prefillLines
	fill.query = ""
	fill.expect = ""
	fill.partitions = max(c.partitions, 1)
	fill.connections = 4
	fill.pipeline = 1
	fill.rate = 0
	fill.requests = (c.prefill + prefillLines - 1) / prefillLines * int64(fill.partitions)
	d, err := newHTTPDialect(&fill)
	if err != nil {
		return err
	}
	l, err := newLoop(&fill, d)
	if err != nil {
		return err
	}
	defer l.close()
	r := newRecorder(false)
	if err := l.run(newClosedPacer(0, 0, fill.requests), r); err != nil {
		return fmt.Errorf("prefill: %w", err)
	}
	if len(r.errors) > 0 {
		return fmt.Errorf("prefill: %v", r.errors)
	}
	return nil
}

// call does one request on a connection of its own.
func call(c *config, method, target string, body []byte) (int, []byte, error) {
	client, err := c.dialHTTP(c.addr)
	if err != nil {
		return 0, nil, err
	}
	defer client.Close()
	r, err := client.Do(method, target, body)
	return r.Status, r.Body, err
}

func (c *config) dialHTTP(addr string) (*testkit.Client, error) {
	client, err := testkit.Dial(addr)
	if err != nil {
		return nil, err
	}
	client.Timeout, client.Header = setupMax, "Host: "+addr+"\r\n"
	if c.token != "" {
		client.Header += "Authorization: Bearer " + c.token + "\r\n"
	}
	return client, nil
}
