package main

import "fmt"

// writerClient imports one message for each position, and repeats old requests. Its position and the end of its
// partition must stay equal.
type writerClient struct {
	*client
	at int
}

func newWriterClient(c *client) workload { return &writerClient{client: c} }

func (w *writerClient) move(from, status int) error {
	target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=0&writer=w&to=%d&expected_offset=%d",
		w.name, from+1, w.at)
	if from > 0 {
		target += fmt.Sprint("&from=", from)
	}
	_, err := w.do(post(target, "%d", from), status)
	return err
}

func (w *writerClient) step() error {
	if w.at > 0 && w.oneIn(3) {
		return w.move(w.random.IntN(w.at), 409)
	}
	if err := w.move(w.at, 200); err != nil {
		return err
	}
	w.at++
	return w.audit()
}

func (w *writerClient) audit() error {
	if w.at == 0 {
		return nil
	}
	var list struct{ Writers [1]struct{ Position string } }
	err := w.json(get("/broker/topics/%s/writers", w.name), &list)
	if got := list.Writers[0].Position; err == nil && got != fmt.Sprint(w.at) {
		return fmt.Errorf("%s is at %q, not at %d", w.name, got, w.at)
	}
	return err
}
