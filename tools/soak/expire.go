package main

import (
	"fmt"
	"time"
)

// expirer writes messages that the server must delete after some time: none too early, and all eventually.
type expirer struct {
	*client
	life int
}

func newExpirer(c *client) workload { return &expirer{client: c} }

func (e *expirer) step() error {
	e.life++
	topic := fmt.Sprintf("%s.%d", e.name, e.life)
	create := post("/broker/topics", `{"name":%q,"partitions":1,"ttl_ms":%d}`, topic, expireAfter.Milliseconds())
	if _, err := e.do(create, 201); err != nil {
		return err
	}
	began := time.Now()
	for range expireMessages {
		if _, err := e.do(post("/broker/topics/"+topic+"/produce", "x"), 200); err != nil {
			return err
		}
	}
	for {
		asked := time.Now()
		page, err := e.page(get("/broker/consume/%s/e/0?encoding=b64", topic))
		switch after := time.Since(began); {
		case err != nil:
			return err
		case page.Count < expireMessages && after < expireAfter:
			return fmt.Errorf("%s has %d messages of %d after %v", topic, page.Count, expireMessages, after)
		case page.Count == 0:
			_, err := e.do(remove("/broker/topics/"+topic), 200)
			return err
		case asked.Sub(began) > expireAfter+answerWait:
			return fmt.Errorf("%s still has %d messages after %v", topic, page.Count, after)
		}
		time.Sleep(expireAfter / 4)
	}
}
