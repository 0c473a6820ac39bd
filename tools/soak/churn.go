package main

import (
	"fmt"
	"net/url"
)

// churner produces to topics that others delete, recreate and grow. It can check only that whatever it reads was
// written there.
type churner struct {
	*client
	n int
}

func newChurner(c *client) workload { return &churner{client: c} }

func (c *churner) step() error {
	topic := fmt.Sprintf("churn%d", c.random.IntN(churnTopics))
	partition := c.random.IntN(20)
	q := get("/broker/consume/%s/%s/%d?encoding=b64&limit=20&offset=earliest", topic, c.name, partition)
	switch n := c.random.IntN(100); {
	case n < 2:
		q = remove("/broker/topics/" + topic)
	case n < 4:
		q = post("/broker/topics", `{"name":%q,"partitions":%d}`, topic, 1+c.random.IntN(64))
	case n < 5:
		q = post("/broker/topics/"+topic+"/partitions", `{"partitions":%d}`, 1+c.random.IntN(64))
	case n < 7:
		q = post("/broker/commit", `{"topic":%q,"group":%q,"partition":%d,"offset":0}`, topic, c.name, partition)
	case n < 8:
		q = post("/broker/query", `{"source":{"topic":%q},"filter":[{"field":"writer","op":"eq","value":%q}]}`,
			topic, c.name)
	case n < 90:
		q = c.produce(topic, partition)
	}
	r, err := c.do(q, 200, 201, 404, 409, 410, 416)
	if err != nil || q.method != "GET" || r.Status != 200 {
		return err
	}
	return c.readable(topic, &r)
}

func (c *churner) produce(topic string, partition int) request {
	c.n++
	n := note{Topic: topic, Writer: c.name, N: c.n, Key: c.oneIn(2), Pad: c.random.IntN(padMax)}
	if c.oneIn(50) {
		n.Pad = c.random.IntN(largePad)
	}
	target := "/broker/topics/" + topic + "/produce?"
	if n.Key {
		target += "key=" + url.QueryEscape(n.id())
	} else if c.oneIn(2) {
		target += fmt.Sprintf("partition=%d", partition)
	}
	q := request{method: "POST", target: target, body: n.value()}
	if c.oneIn(4) {
		q = q.zipped()
	}
	return q
}
