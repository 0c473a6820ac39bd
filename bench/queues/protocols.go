package main

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"ayder/bench/raw"
	"ayder/test/testkit"
)

// The three protocols by hand and in the same manner, so that no server pays for a dearer client.

var payload = `"` + strings.Repeat("x", 62) + `"`

// wire is one connection, with the calls of all three.
type wire struct{ *raw.Conn }

func dial(addr string) (*wire, error) {
	c, err := raw.Dial(addr)
	return &wire{c}, err
}

func (w *wire) post(path, query, body string) []byte { return w.call("POST ", path, query, body) }

func (w *wire) call(method, path, query, body string) []byte {
	w.Send(method, path, query, " HTTP/1.1\r\nHost: x\r\n"+testkit.DevToken+"Content-Length: ",
		strconv.Itoa(len(body)),
		"\r\n\r\n", body)
	answer := w.HTTPBody()
	w.Want(answer, `"ok":true`)
	return answer
}

// take returns the receipt of one job.
func (w *wire) take(path, query string) string {
	answer := w.post(path, query, "")
	w.Want(answer, `"count":1`)
	_, receipt, _ := bytes.Cut(answer, []byte(`"receipt":"`))
	receipt, _, _ = bytes.Cut(receipt, []byte(`"`))
	return string(receipt)
}

func fillAyder(addr string, jobs int) ([]*contender, error) {
	w, err := dial(addr)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	for left := jobs; left > 0; left -= 64 { // in batches as large as 64 producers make them
		w.post("/broker/topics/jobs/produce-ndjson", "", strings.Repeat(payload+"\n", min(left, 64)))
	}
	produce := func(w *wire, _ string, _ int) (func() error, error) {
		return func() error {
			w.Want(w.post("/broker/topics/other/produce", "", payload), `"synced":true`)
			return w.Err
		}, nil
	}
	work := func(w *wire, group string, _ int) (func() error, error) {
		take, ack := "/broker/queues/jobs/"+group+"/take", "/broker/queues/jobs/"+group+"/ack?receipt="
		return func() error {
			w.post(ack, w.take(take, ""), "")
			return w.Err
		}, nil
	}
	return []*contender{
		{name: "Ayder, produce", addr: addr, connect: produce},
		{name: "Ayder, take and ack", addr: addr, connect: work},
		{name: "Ayder, take?ack=", addr: addr, connect: takeAndAck},
	}, w.Err
}

// takeAndAck does both in one request.
func takeAndAck(w *wire, group string, _ int) (func() error, error) {
	take, query := "/broker/queues/jobs/"+group+"-combined/take", ""
	return func() error {
		query = "?ack=" + w.take(take, query)
		return w.Err
	}, nil
}

// resp reads an answer of Redis and appends its strings and numbers.
func (w *wire) resp(dst []string) []string {
	switch line := w.Line(); {
	case len(line) == 0 || line[0] == '-':
		w.Err = cmp.Or(w.Err, fmt.Errorf("redis says %q", line))
	case line[0] == '*':
		n, _ := strconv.Atoi(string(line[1:]))
		for range n {
			dst = w.resp(dst)
		}
	case line[0] == '$':
		dst = append(dst, string(w.Sized(line[1:], 2)))
	default:
		dst = append(dst, string(line[1:]))
	}
	return dst
}

func fillRedis(addr string, jobs int) ([]*contender, error) {
	w, err := dial(addr)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	for left := jobs; left > 0; left -= 64 {
		w.Send(strings.Repeat("XADD jobs * v "+payload+"\r\n", min(left, 64)))
		for range min(left, 64) {
			w.resp(nil)
		}
	}
	prepare := func(w *wire, group string) error {
		w.Send("XGROUP CREATE jobs ", group, " 0\r\n")
		w.resp(nil)
		return w.Err
	}
	work := func(w *wire, group string, n int) (func() error, error) {
		take, got := fmt.Sprintf("XREADGROUP GROUP %s c%d COUNT 1 STREAMS jobs >\r\n", group, n), []string{}
		return func() error {
			w.Send(take)
			if got = w.resp(got[:0]); len(got) != 4 {
				return cmp.Or(w.Err, fmt.Errorf("took %q", got))
			}
			w.Send("XACK jobs ", group, " ", got[1], "\r\n")
			w.Want(w.Line(), ":1")
			return w.Err
		}, nil
	}
	return []*contender{{name: "Redis, XREADGROUP and XACK", addr: addr, prepare: prepare, connect: work}}, w.Err
}

// natsInbox greets, and subscribes to the inbox that it returns.
func (w *wire) natsInbox(name string) string {
	w.Want(w.Line(), "INFO")
	w.Send(`CONNECT {"verbose":false}`+"\r\nSUB _INBOX.", name, " 1\r\n")
	return " _INBOX." + name + " "
}

// natsMessage reads the next message, and returns it with the subject for its acknowledgement.
func (w *wire) natsMessage() (reply string, body []byte) {
	line := w.Line()
	for ; w.Err == nil && !bytes.HasPrefix(line, []byte("MSG ")); line = w.Line() {
		if !bytes.HasPrefix(line, []byte("INFO")) {
			w.Want(line, "PING")
			w.Send("PONG\r\n")
		}
	}
	if fields := bytes.Fields(line); len(fields) >= 4 {
		reply = string(fields[3])
		body = w.Sized(fields[len(fields)-1], 2)
	}
	return reply, body
}

func (w *wire) natsAsk(subject, inbox, body string) (reply string, answer []byte) {
	w.Send("PUB ", subject, inbox, strconv.Itoa(len(body)), "\r\n", body, "\r\n")
	return w.natsMessage()
}

func fillNATS(addr string, jobs int) ([]*contender, error) {
	w, err := dial(addr)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	inbox := w.natsInbox("fill")
	_, answer := w.natsAsk("$JS.API.STREAM.CREATE.JOBS", inbox, `{"name":"JOBS","subjects":["jobs"],"storage":"file"}`)
	w.Want(answer, `"created"`)
	for left := jobs; left > 0; left -= 64 {
		w.Send(strings.Repeat(fmt.Sprintf("PUB jobs%s%d\r\n%s\r\n", inbox, len(payload), payload), min(left, 64)))
		for range min(left, 64) {
			_, answer := w.natsMessage()
			w.Want(answer, `"seq"`)
		}
	}
	work := func(w *wire, group string, n int) (func() error, error) {
		inbox, next := w.natsInbox(fmt.Sprint(group, "c", n)), "$JS.API.CONSUMER.MSG.NEXT.JOBS."+group
		if n == 0 {
			_, answer := w.natsAsk("$JS.API.CONSUMER.DURABLE.CREATE.JOBS."+group, inbox,
				`{"stream_name":"JOBS","config":{"durable_name":"`+group+`","ack_policy":"explicit"}}`)
			w.Want(answer, `"created"`)
		}
		return func() error {
			reply, job := w.natsAsk(next, inbox, "1")
			w.Want(job, payload)
			w.natsAsk(reply, inbox, "+ACK") // and waits until the server confirms it, as with the others
			return w.Err
		}, w.Err
	}
	return []*contender{{name: "NATS, next and confirmed ack", addr: addr, connect: work}}, w.Err
}
