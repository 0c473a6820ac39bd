package main

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// linkClient has the server push numbered messages into another of its own topics, and pull them from there into a
// third. Through pauses and restarts, each must arrive once and in order.
type linkClient struct {
	*client
	sent, next uint64
}

// newLinkClient has the trial's receiver lead back to the server.
func newLinkClient(c *client) workload {
	server := reverseproxy.New(c.server.Addr)
	c.receivers.HandleFunc("/broker/topics/"+c.name+"-far/", func(w http.ResponseWriter, r *http.Request) {
		r.SetBasicAuth("", "dev")
		server.ServeHTTP(w, r)
	})
	return &linkClient{client: c}
}

func (l *linkClient) define(paused bool) error {
	for _, way := range [][3]string{{"push", "", "-far"}, {"pull", "-far", "-back"}} {
		q := post("/broker/links/"+l.name+"-"+way[0], `{"remote":"soak",%q:%q,"into":%q,"paused":%t}`,
			way[0], l.name+way[1], l.name+way[2], paused)
		q.method = "PUT"
		if _, err := l.do(q, 200, 201); err != nil {
			return err
		}
	}
	return nil
}

// step leaves the links paused, as audit does, because a pull always has a request open.
func (l *linkClient) step() error {
	_, err := l.do(post("/broker/topics/"+l.name+"/produce?partition=0", "%d", l.sent), 200)
	if err := errors.Join(err, l.define(false)); err != nil {
		return err
	}
	l.sent++
	return errors.Join(l.read(1+l.random.IntN(200)), l.define(true))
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

func (l *linkClient) audit() error {
	err := l.define(false)
	if l.next = 0; err == nil && !testkit.Within(busyWait, func() bool {
		err = l.read(100)
		return err != nil || l.next == l.sent
	}) {
		return fmt.Errorf("%s-back has %d of %d messages", l.name, l.next, l.sent)
	}
	return errors.Join(err, l.define(true))
}
