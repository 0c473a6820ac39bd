package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"ayder/test/testkit"
)

// client is one user of the server, which reconnects after hanging up. It waits for every response, however long that
// takes; a missing response or an unexpected status is a fault. Occasionally it sends part of a request and hangs up
// before sending it properly.
type client struct {
	*trial
	kind, name string
	random     *rand.Rand
	patience   time.Duration // how long it waits at most before it hangs up
	routed     bool          // it connects to the gateway
	conn       *testkit.Client
	kafkaConn  net.Conn
}

// request is what a client asks. Header are further lines, each with CRLF.
type request struct {
	method, target, header string
	body                   []byte
}

func get(format string, args ...any) request {
	return request{method: "GET", target: fmt.Sprintf(format, args...)}
}

func post(target, format string, args ...any) request {
	return request{method: "POST", target: target, body: fmt.Appendf(nil, format, args...)}
}

func remove(target string) request { return request{method: "DELETE", target: target} }

// zipped is the same request with a compressed body.
func (q request) zipped() request {
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	_, _ = z.Write(q.body)
	_ = z.Close()
	q.body, q.header = b.Bytes(), q.header+"Content-Encoding: gzip\r\n"
	return q
}

func (q request) String() string {
	return fmt.Sprintf("%s %.300s %.200q", q.method, q.target, q.body)
}

func (c *client) oneIn(n int) bool { return c.random.IntN(n) == 0 }

// audit has nothing to compare, unless a kind says otherwise.
func (c *client) audit() error { return nil }

// countWork counts a piece of work that the client's kind names.
func (c *client) countWork(work string) { c.count(c.kind + " " + work) }

// steps continues a workload for a moment.
func (c *client) steps(w workload) (err error) {
	for i := 0; i < auditSteps && err == nil; i++ {
		err = w.step()
	}
	return err
}

// dial opens the connection if there is none.
func (c *client) dial() (err error) {
	if c.conn == nil {
		if c.conn, err = testkit.Dial(c.addr()); err == nil {
			c.conn.Timeout = answerWait
		}
	}
	return err
}

func (c *client) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
	if c.kafkaConn != nil {
		_ = c.kafkaConn.Close()
		c.kafkaConn = nil
	}
}

// send sends requests in one piece and returns their answers.
func (c *client) send(requests ...request) ([]testkit.Response, error) {
	if c.oneIn(hangUpEvery) {
		if err := c.abandon(requests[0]); err != nil {
			return nil, err
		}
	}
	if err := c.dial(); err != nil {
		return nil, err
	}
	var raw []byte
	for _, q := range requests {
		raw = c.write(raw, q)
	}
	if err := c.conn.Send(raw); err != nil {
		return nil, fmt.Errorf("%v: %w", requests[0], err)
	}
	answers := make([]testkit.Response, len(requests))
	for i, q := range requests {
		var err error
		if answers[i], err = c.conn.Receive(q.method); err != nil {
			return nil, fmt.Errorf("no answer to %v: %w", q, err)
		}
		if answers[i].Header.Get("Ayder-Cluster") != "" {
			c.count(forwarded)
		}
		if answers[i].Status == 503 {
			c.refused.Add(1)
		}
		if answers[i].Header.Get("Connection") == "close" {
			c.hangUp()
		}
	}
	return answers, nil
}

func (c *client) write(raw []byte, q request) []byte {
	header := c.conn.Header
	c.conn.Header += q.header
	raw = c.conn.AppendRequest(raw, q.method, q.target, q.body)
	c.conn.Header = header
	return raw
}

// abandon begins a request and hangs up. What only reads may be sent to its end; what writes must leave no trace.
func (c *client) abandon(q request) error {
	if err := c.dial(); err != nil {
		return err
	}
	raw := c.write(nil, q)
	if q.method != "GET" || c.oneIn(4) {
		raw = raw[:1+c.random.IntN(len(raw)-1)]
	}
	if err := c.conn.Send(raw); err != nil {
		return fmt.Errorf("%v: %w", q, err)
	}
	time.Sleep(time.Duration(c.random.Int64N(int64(c.patience))))
	c.hangUp()
	return nil
}

// do asks until the server is not too busy, and refuses answers with other statuses than those that are wanted.
func (c *client) do(q request, want ...int) (testkit.Response, error) {
	for deadline := time.Now().Add(busyWait); ; time.Sleep(busyPause) {
		answers, err := c.send(q)
		switch {
		case err != nil:
			return testkit.Response{}, err
		case slices.Contains(want, answers[0].Status):
			return answers[0], nil
		case answers[0].Status != 503 || time.Now().After(deadline):
			return answers[0], fmt.Errorf("%v: %s", q, answers[0].String())
		}
	}
}

// json asks, and decodes the answer.
func (c *client) json(q request, v any) error {
	r, err := c.do(q, 200, 201)
	if err != nil {
		return err
	}
	if err := r.JSON(v); err != nil {
		return fmt.Errorf("%v: %w", q, err)
	}
	return nil
}

// result asks a query or a join, and once more if its time was not enough: queries run where nothing else wants to.
func (c *client) result(q request, v any) error {
	for deadline := time.Now().Add(busyWait); ; {
		r, err := c.do(q, 200)
		if err != nil {
			return err
		}
		var end struct {
			By string `json:"truncated_by"`
		}
		if err := r.JSON(&end); err != nil {
			return fmt.Errorf("%v: %w", q, err)
		}
		if end.By != "time" || time.Now().After(deadline) {
			return r.JSON(v)
		}
		c.refused.Add(1)
	}
}

// page reads messages as pages have them, or as the lines of a stream that has a limit.
func (c *client) page(q request) (page testkit.Page, err error) {
	r, err := c.do(q, 200)
	if err != nil {
		return page, err
	}
	if q.header == "" {
		return page, r.JSON(&page)
	}
	for line := range strings.Lines(string(r.Body)) {
		line = strings.TrimPrefix(line, "data: ")
		if !strings.HasPrefix(line, "{") {
			continue // of server-sent events: ids, and empty lines
		}
		var m testkit.Message
		l := testkit.Response{Status: r.Status, Body: []byte(line)}
		if err := l.JSON(&m); err != nil {
			return page, err
		}
		page.Messages = append(page.Messages, m)
	}
	if page.Count = len(page.Messages); page.Count == 0 {
		return page, errors.New("a stream ended without messages: " + r.String())
	}
	page.Next = page.Messages[page.Count-1].Offset + 1
	return page, nil
}

// readable reports whether the messages of a page were written to its topic.
func (c *client) readable(topic string, r *testkit.Response) error {
	var page testkit.Page
	if err := r.JSON(&page); err != nil {
		return err
	}
	for i := range page.Messages {
		if _, err := read(topic, &page.Messages[i]); err != nil {
			return err
		}
	}
	return nil
}
