package together

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// eventSource reads server-sent events as a browser does: it connects again with the last id of a whole block. Unlike
// a browser it also goes on after a server's error, and tries the addresses in turn as a load balancer would.
type eventSource struct {
	addrs          []string
	target, lastID string
}

// block is what comes before an empty line. It is an event if it has data.
type block struct {
	event, data string
	hasID       bool
}

// follow calls visit for each event, until the trial is over. After one that is news, a reader that is held goes away.
func (s *eventSource) follow(r *reader, visit func(block) (isNews bool)) {
	for i := 0; i == 0 || r.again(); i++ {
		if body := s.connect(r, s.addrs[i%len(s.addrs)]); body != nil {
			s.read(r, body, visit)
		}
	}
}

func (s *eventSource) read(r *reader, body io.ReadCloser, visit func(block) bool) {
	leave := func() { _ = body.Close() } // nothing is written
	defer leave()
	lines, hasNews := bufio.NewReader(body), false
	for {
		b, err := s.next(lines)
		if err != nil {
			return
		}
		if b.data != "" && visit(b) {
			hasNews = true
		}
		// If an event's id is a bare number, the id to resume from follows in the same write.
		if _, err := strconv.Atoi(s.lastID); err == nil || !b.hasID || !hasNews {
			continue
		}
		if r.waitIfHeld(leave) {
			return
		}
		hasNews = false
	}
}

// connect returns nil if the server cannot serve now.
func (s *eventSource) connect(r *reader, addr string) io.ReadCloser {
	req, err := http.NewRequestWithContext(r.ctx, "GET", "http://"+addr+s.target, nil)
	if err != nil {
		r.failf("%s: %v", r.name, err)
		return nil
	}
	req.Header.Set("Authorization", "Bearer dev")
	req.Header.Set("Accept", "text/event-stream")
	if s.lastID != "" {
		req.Header.Set("Last-Event-ID", s.lastID)
	}
	resp, err := (&http.Client{Transport: withoutIdleConns}).Do(req)
	if err != nil {
		return nil
	}
	if resp.StatusCode == http.StatusOK {
		r.event("%s is served by %s, after the id %q", r.name, addr, s.lastID)
		return resp.Body
	}
	defer resp.Body.Close()
	if resp.StatusCode < 500 && resp.StatusCode != http.StatusTooManyRequests {
		text, _ := io.ReadAll(resp.Body) // the status says enough
		r.failf("%s is refused for good by %s, with the id %q: %s %s", r.name, addr, s.lastID, resp.Status, text)
	}
	return nil
}

func (s *eventSource) next(lines *bufio.Reader) (b block, _ error) {
	for id := s.lastID; ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return b, err
		}
		if line == "\n" {
			s.lastID = id
			return b, nil
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		value = strings.TrimPrefix(value, " ")
		switch name {
		case "id":
			id, b.hasID = value, true
		case "event":
			b.event = value
		case "data":
			b.data += value
		}
	}
}

func (r *reader) decode(text string, v any) {
	if err := json.Unmarshal([]byte(text), v); err != nil {
		r.failf("%s cannot decode %.200q: %v", r.name, text, err)
	}
}

func (r *reader) followTopic(s *eventSource, topic string) {
	s.follow(r, func(b block) bool {
		a := arrival{Topic: topic}
		r.decode(b.data, &a)
		r.note(a)
		return a.Value != ""
	})
}

func (r *reader) followKeys(s *eventSource) {
	s.follow(r, func(b block) bool {
		var data struct {
			Key, Reason, Error string
			Value              []byte
		}
		r.decode(b.data, &data)
		r.note(arrival{Reason: data.Reason, Error: data.Error})
		r.change(b.event, data.Key, data.Value)
		return true
	})
}
