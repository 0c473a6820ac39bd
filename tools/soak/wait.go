package main

import "fmt"

// waiter waits for messages in quiet topics, which are deleted and recreated in the meantime. It often hangs up before
// anything arrives.
type waiter struct {
	*client
	n int
}

func newWaiter(c *client) workload {
	c.patience = waitPatience
	return &waiter{client: c}
}

func (w *waiter) step() error {
	topic := fmt.Sprintf("wait%d", w.random.IntN(waitTopics))
	var q request
	switch n := w.random.IntN(20); {
	case n == 0:
		q = remove("/broker/topics/" + topic)
	case n < 3:
		q = post("/broker/topics", `{"name":%q,"partitions":%d}`, topic, 2)
	case n == 3:
		w.n++
		message := note{Topic: topic, Writer: w.name, N: w.n}
		q = request{method: "POST", target: "/broker/topics/" + topic + "/produce", body: message.value()}
	default:
		q = w.wait(topic)
		if w.oneIn(2) {
			return w.abandon(q)
		}
	}
	r, err := w.do(q, 200, 201, 404, 409, 410, 416)
	if err != nil || q.method != "GET" || r.Status != 200 {
		return err
	}
	return w.readable(topic, &r)
}

func (w *waiter) wait(topic string) request {
	q := get("/broker/consume/%s/%s/%d?encoding=b64&offset=latest&wait_ms=%d",
		topic, w.name, w.random.IntN(2), w.random.IntN(3000))
	if w.oneIn(4) {
		q.target += "&from_ts_ms=1"
	}
	return q
}
