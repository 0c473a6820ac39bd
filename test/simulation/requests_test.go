//go:build sim

package simulation

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ayder/client"
	"ayder/test/testkit/sim"
)

// A server must begin its response within these times, beside what the request asks it to wait. The libraries retry
// after a timeout, so a request that hangs would otherwise go unnoticed.
const (
	healthyAnswerMax = 4 * time.Second // less than any timeout
	answerMax        = 2 * time.Minute // after the last fault; a large upload that has stalled gets nearly that

	commitTimeout = 5 * time.Second // the default
)

var waitParameter = regexp.MustCompile(`[?&]wait_ms=(\d+)`)

// openRequests are those of HTTP that the main site's nodes have not answered. It implements sim.Tap.
type openRequests map[net.Conn]openRequest

type openRequest struct {
	line   string
	at     time.Time
	server *sim.Process
}

func (open openRequests) Received(c net.Conn, p []byte) {
	if line, _, isHead := bytes.Cut(p[:min(len(p), 2000)], []byte(" HTTP/1.1\r\n")); isHead {
		open[c] = openRequest{string(line), time.Now(), sim.Current()}
	}
}

func (open openRequests) Answered(c net.Conn) { delete(open, c) }

func (r openRequest) wait() time.Duration {
	if strings.Contains(r.line, "after=") { // for a batch that may have been refused
		return commitTimeout
	}
	if strings.Contains(r.line, "/tier/") { // for the bucket
		return answerMax
	}
	found := waitParameter.FindStringSubmatch(r.line)
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(found[1]) // they are digits
	return time.Duration(n) * ms
}

// watchRequests demands that every request is answered in time, and does not let the run end before.
func (w *world) watchRequests() {
	open := openRequests{}
	for _, n := range w.main.founders {
		sim.Taps[n.port] = open
	}
	go func() {
		for range time.Tick(time.Second / 2) {
			for c, r := range open {
				late := time.Since(latest(r.at, w.troubleEnd())) - r.wait()
				if r.server.Dead() {
					delete(open, c)
				} else if late > answerMax || (late > healthyAnswerMax && w.healthySince(r.at)) {
					w.found("%s has not answered for %v: %s", r.server.Machine, time.Since(r.at), r.line)
				}
			}
		}
	}()
	w.atEnd("the requests", func() error {
		for _, r := range open {
			if time.Since(r.at) > r.wait()+healthyAnswerMax {
				return fmt.Errorf("%s has not answered %s", r.server.Machine, r.line)
			}
		}
		return nil
	})
}

// patientRequests wait at the server in different ways. An @ stands for a new number.
var patientRequests = [][3]string{
	{"POST", "/broker/topics/patient/produce", "1"},
	{"POST", "/broker/topics/patient/produce?idempotency_key=@", "1"},
	{"POST", "/broker/topics/patient/produce-ndjson?envelope=1&route=key", `{"key":"a@","value":1}` + "\n" +
		`{"key":"b@","value":2}`},
	{"POST", "/broker/atomic", `{"ops":[{"produce":{"topic":"patient","partition":0,"value":"1"}},` +
		`{"produce":{"topic":"patient","partition":1,"value":"2"}}]}`},
	{"POST", "/broker/topics", `{"name":"patient","partitions":4}`},
	{"POST", "/broker/queues/patient/q/take?wait_ms=1000", ""},
	{"POST", "/broker/query", `{"source":{"topic":"patient"}}`},
	{"GET", "/broker/consume/patient/g/0?offset=latest&wait_ms=1000", ""},
	{"PUT", "/kv/patient/k", "@"},
	{"GET", "/kv/patient/k?consistency=leader", ""},
}

// patientClients have no timeout, like curl, so a request that a fault has made the server forget stays open.
func patientClients(w *world) {
	s := w.main
	s.createTopic("patient", 4)
	s.do("PUT", "/kv/patient/k", "0")
	s.appliedOnAll()
	s.run("patient", func(*client.Client) error {
		transport := &http.Transport{}
		for w.pause(time.Second / 2) {
			q, fill := pick(patientRequests...), strings.NewReplacer("@", fmt.Sprint(rand.Uint32())).Replace
			url := "http://" + pick(s.founders...).addr() + fill(q[1])
			for range pick(1, 1, 2) { // A duplicate waits for its original.
				go w.askPatiently(transport, q[0], url, fill(q[2]))
			}
		}
		return nil
	})
}

func (w *world) askPatiently(transport *http.Transport, method, url, body string) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	w.must("a request", err)
	request.Header.Set("Authorization", "Bearer dev")
	began := time.Now()
	response, err := transport.RoundTrip(request)
	if err != nil {
		w.note("%s %s: %v", method, url, err)
		return
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err == nil && response.StatusCode < 300 {
		w.did("patient")
	} else if w.healthySince(began) {
		w.found("%s %s fails without a fault: %s, %v", method, url, text, err)
	}
}
