package main

import (
	"fmt"
	"time"

	"ayder/test/testkit"
)

const (
	manyTopics      = 10_000
	backlogMessages = 200_000
	liveTime        = 5 * time.Second
	ticksPerSecond  = 100 // of the live producer
	fleetGroups     = 100
)

// fleetTimes are the two sources of a window's time.
var fleetTimes = []struct{ name, window string }{
	{"server's time", `{"size_ms":1000}`},
	{"ts_field", `{"size_ms":1000,"ts_field":"ts","allowed_lateness_ms":1000,"idle_timeout_ms":1000}`},
}

// fleet is devices that send one message at a time, each to its own topic or all to one.
type fleet struct {
	*servers
	conn      *testkit.Client
	topics    int
	pipelines int
}

// cost is the server's processor time for a message.
type cost struct {
	name   string
	micros float64
}

// topics counts all the server's work: live that includes the produces, on a backlog only the pipeline.
func (c *config) topics() error {
	one, err := c.fleetCosts(1)
	if err != nil {
		return err
	}
	topics := manyTopics / c.shrink
	many, err := c.fleetCosts(topics)
	if err != nil {
		return err
	}
	for i, m := range many {
		remark := fmt.Sprintf("%.1f µs over %d topics, %.1f in one", m.micros, topics, one[i].micros)
		if i > 0 {
			remark = "target 2; " + remark
		}
		c.report(m.name, m.micros/one[i].micros, "times", remark)
	}
	return nil
}

func (c *config) fleetCosts(topics int) (costs []cost, _ error) {
	err := c.withServers(1, func(s *servers) {
		conn, err := s.Dial(s.Nodes[0].Addr())
		if !s.ok(err) {
			return
		}
		defer conn.Close()
		measure := func(name string, messages int, work func()) {
			costs = append(costs, cost{name, s.cpuDuring(work).Seconds() * 1e6 / float64(messages)})
		}
		f := &fleet{servers: s, conn: conn, topics: topics}
		s.postMany(conn, 0, topics, func(i int) (target, body string) {
			return "/broker/topics", fmt.Sprintf(`{"name":"device.%d","partitions":1}`, i)
		})
		backlog, live := backlogMessages/c.shrink, max(int(liveTime.Seconds())*c.rate/c.shrink, 1)
		s.postMany(conn, 0, backlog, f.message)
		measure("live, without a pipeline", live, func() { f.produceLive(live, c.rate) })
		for _, t := range fleetTimes {
			measure("backlog, "+t.name, backlog+live, func() { f.drain(f.create(t.window, "earliest"), backlog+live) })
		}
		for _, t := range fleetTimes {
			name := f.create(t.window, "latest")
			time.Sleep(time.Second / time.Duration(c.shrink)) // its start is no part of the steady cost
			measure("live, "+t.name, live, func() {
				f.produceLive(live, c.rate)
				f.drain(name, live)
			})
		}
	})
	return costs, err
}

func (f *fleet) message(i int) (target, body string) {
	return fmt.Sprintf("/broker/topics/device.%d/produce", i%f.topics),
		fmt.Sprintf(`{"site":%d,"temp":61.5,"ts":%d}`, i%fleetGroups, time.Now().UnixMilli())
}

func (f *fleet) produceLive(messages, rate int) {
	tick := time.NewTicker(time.Second / ticksPerSecond)
	defer tick.Stop()
	for sent, each := 0, rate/ticksPerSecond; sent < messages && f.err == nil; sent += each {
		<-tick.C
		f.postMany(f.conn, sent, min(sent+each, messages), f.message)
	}
}

func (f *fleet) create(window, start string) (name string) {
	f.pipelines++
	name = fmt.Sprint("p", f.pipelines)
	f.call("POST", "/broker/pipelines", fmt.Sprintf(`{"name":%q,"into":"rows.%s","query":{
		"source":{"pattern":"device.*","start":%q},"window":%s,
		"aggregate":{"group_by":["site"],"measures":[{"op":"count"},{"op":"avg","field":"temp"}]}}}`,
		name, name, start, window), nil)
	return name
}

// drain waits until a pipeline's rows count that many messages, and deletes it.
func (f *fleet) drain(name string, messages int) {
	for offset := 0; messages > 0 && f.err == nil; {
		for _, r := range f.rowsFrom(name, offset) {
			messages -= r.Count
			offset++
		}
	}
	if messages < 0 {
		f.ok(fmt.Errorf("the rows count %d messages too many", -messages))
	}
	f.call("DELETE", "/broker/pipelines/"+name, "", nil)
}
