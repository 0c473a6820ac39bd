package main

import (
	"fmt"
	"strconv"

	"ayder/internal/testkit"
)

// linkClient has the server push numbered messages into another of its own topics, and pull them from there into a
// third. Through pauses and restarts, each must arrive once and in order.
type linkClient struct {
	*client
	sent, next uint64
}

func newLinkClient(c *client) workload { return &linkClient{client: c} }

func (l *linkClient) define(way, from, into string, paused bool) request {
	q := post("/broker/links/"+l.name+"-"+way, `{"remote":"self",%q:%q,"into":%q,"paused":%t}`,
		way, l.name+from, l.name+into, paused)
	q.method = "PUT"
	return q
}

func (l *linkClient) step() error {
	requests := []request{post("/broker/topics/"+l.name+"/produce?partition=0", "%d", l.sent)}
	if l.sent == 0 || l.one(10) {
		for _, paused := range []bool{true, false} {
			requests = append(requests, l.define("push", "", "-far", paused), l.define("pull", "-far", "-back", paused))
		}
	}
	for _, q := range requests {
		if _, err := l.do(q, 200, 201); err != nil {
			return err
		}
	}
	l.sent++
	return l.read(1 + l.random.IntN(50))
}

func (l *linkClient) read(waitMs int) error {
	page, err := l.page(get("/broker/consume/%s-back/l/0?limit=1000&offset=%d&wait_ms=%d", l.name, l.next, waitMs))
	for _, m := range page.Messages {
		if m.Value == nil || *m.Value != strconv.FormatUint(m.Offset, 10) {
			return fmt.Errorf("%s-back has the wrong message at offset %d", l.name, m.Offset)
		}
		l.next = m.Offset + 1
	}
	return err
}

func (l *linkClient) audit() (err error) {
	if l.next = 0; l.sent > 0 && !testkit.Within(busyWait, func() bool {
		err = l.read(100)
		return err != nil || l.next == l.sent
	}) {
		return fmt.Errorf("%s-back has %d of %d messages", l.name, l.next, l.sent)
	}
	return err
}
