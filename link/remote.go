package link

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"ayder/broker/problem"
	"ayder/client"
	"ayder/engine"
	"ayder/internal/budget"
)

// remoteEnd is a topic on a remote, whose routes serve it as a Local. One goroutine may use it at a time.
type remoteEnd struct {
	service       *Service
	remote, topic string
	other         string        // the topic at the link's other end, on this server
	puller        string        // the link's name, if it pulls
	timeout       time.Duration // for a page, which may be one large message on a slow network
	memory        *budget.Claim // of the Read that is under way; may be nil
}

const serverField = "Ayder-Link-Server"

// Header is a header line for the answers to links. By it a link notices that it talks to its own server, as it does
// when its remote routes the topic's name back here.
func (s *Service) Header() string { return serverField + ": " + s.id + "\r\n" }

// refusal is a remote's answer other than 200.
type refusal struct {
	Code       string `json:"error"`
	Message    string `json:"message"`
	status     int
	retryAfter time.Duration
}

// Error implements error.
func (r *refusal) Error() string { return fmt.Sprintf("%.300s (%.64s)", r.Message, r.Code) }

// Is compares by code.
func (r *refusal) Is(target error) bool { return (&problem.Error{Code: r.Code}).Is(target) }

// Read implements end.
func (d *remoteEnd) Read(ctx context.Context, q Query, wait time.Duration) (*Page, error) {
	wait = min(wait, pollMax)
	d.memory = q.memory
	defer func() { d.memory = nil }()
	post := d.post
	if q.Bytes == 0 { // it begins a session, or an operator waits for it
		post = d.try
	}
	answer, err := post(ctx, fmt.Sprint("link-read?wait_ms=", wait.Milliseconds()), marshal(q), wait, q.Bytes > 0)
	if err != nil {
		return nil, err
	}
	pg, err := DecodePage(answer)
	unknown := func(n uint32) bool { return int(n) >= len(q.Positions) }
	if err != nil || len(pg.Ranges) == 0 || len(pg.Ranges) > engine.TopicPartitionsMax ||
		slices.ContainsFunc(pg.Diverged, unknown) ||
		slices.ContainsFunc(pg.Parts, func(p Part) bool { return unknown(p.Partition) }) {
		return nil, d.notAyderError()
	}
	return pg, nil
}

// Open implements end.
func (d *remoteEnd) Open(ctx context.Context, from Sender) (*Opened, error) {
	answer, err := d.post(ctx, "link-open", marshal(from), 0, false)
	o, n := new(Opened), int(from.Partitions)
	if err == nil && (json.Unmarshal(answer, o) != nil || len(o.Into) != n || len(o.Positions) != n || o.Bytes <= 0) {
		err = d.notAyderError()
	}
	if err == nil && from.Compaction != nil && o.Compacted == nil {
		err = fmt.Errorf("%s: %w: it does not say whether its topic is compacted", d.remote, client.ErrOldServer)
	}
	return o, err
}

// Write implements end. The status alone confirms nothing: a captive portal says 200 to everything.
func (d *remoteEnd) Write(ctx context.Context, pg *Page) error {
	answer, err := d.post(ctx, "link-write", pg.Encode(), 0, true)
	var stored struct{ Parts int }
	if err == nil && (json.Unmarshal(answer, &stored) != nil || stored.Parts != len(pg.Parts)) {
		err = d.notAyderError()
	}
	return err
}

func (d *remoteEnd) notAyderError() error {
	return fmt.Errorf("%s: the answer is not Ayder's; check its URL in --remotes-file", d.remote)
}

// post repeats a call that has met a rate limit. After an error the link first asks for its positions, which could use
// up every request that the limit grants.
func (d *remoteEnd) post(ctx context.Context, call string, body []byte, wait time.Duration, page bool) ([]byte, error) {
	answer, err := d.try(ctx, call, body, wait, page)
	if r, ok := errors.AsType[*refusal](err); ok && r.status == http.StatusTooManyRequests {
		d.service.sleep(ctx, max(r.retryAfter, time.Second))
		if d.service.lifetime.Err() == nil {
			return d.try(ctx, call, body, wait, page)
		}
	}
	return answer, err
}

// try makes one call, which may take wait besides its timeout.
func (d *remoteEnd) try(ctx context.Context, call string, body []byte, wait time.Duration, page bool) ([]byte, error) {
	timeout := timeoutMin
	if page {
		timeout = max(timeout, d.timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, wait+timeout)
	defer cancel()
	answer, err := d.exchange(ctx, call, body)
	switch late := errors.Is(ctx.Err(), context.DeadlineExceeded); {
	case err != nil && late:
		if page {
			d.timeout = min(2*timeout, timeoutMax)
		}
		return nil, fmt.Errorf("%s: no answer within %v", d.remote, wait+timeout)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", d.remote, err)
	case page:
		d.timeout -= d.timeout / 16
	}
	return answer, nil
}

func (d *remoteEnd) exchange(ctx context.Context, call string, body []byte) ([]byte, error) {
	to, err := d.service.Remotes.Find(d.remote)
	if err != nil {
		return nil, err
	}
	path := "/broker/topics/" + d.topic + "/" + call
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	// A pull names itself, so that its remote can list it among its edges. A push is named by its Sender.
	if d.puller != "" {
		request.Header.Set("Ayder-Link", d.puller)
	}
	response, err := to.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := d.readAnswer(ctx, response)
	status := response.StatusCode
	if d.topic == d.other && response.Header.Get(serverField) == d.service.id {
		return nil, fmt.Errorf("it leads back to this server, so %q would be copied into itself; choose another "+
			"name with into", d.topic)
	}
	if status == http.StatusOK {
		return answer, err
	}
	if status == http.StatusTemporaryRedirect || status >= 500 { // another node may lead
		to.Avoid(response.Request.URL)
	}
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	retryAfter := min(time.Duration(seconds)*time.Second, retryAfterMax)
	r := &refusal{strconv.Itoa(status), http.StatusText(status), status, retryAfter}
	_ = json.Unmarshal(answer, r)
	switch { // a proxy's answer has only its status
	case status == http.StatusRequestEntityTooLarge:
		r.Code = problem.TooLarge.Code
	case status == http.StatusNotFound && !r.Is(problem.UnknownTopic) && !r.Is(problem.UnknownPartition):
		r.Message = "it serves no links: check its URL"
	}
	if r.Code == "not_found" || r.Is(problem.UnknownField) {
		return nil, fmt.Errorf("%w: %w", client.ErrOldServer, r)
	}
	return nil, r
}
