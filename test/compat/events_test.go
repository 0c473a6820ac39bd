package compat

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"ayder/test/testkit"
)

// checkEvents opens an event stream, and compares as many of its first events as the question's body says.
func (n node) checkEvents(q *question) error {
	count, err := strconv.Atoi(string(q.body))
	testkit.Must(n.t, err)
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.HangGuard)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+n.addr+q.target, nil)
	testkit.Must(n.t, err)
	req.Close = true
	req.Header.Set("Authorization", "Bearer dev")
	req.Header.Set("Accept", "text/event-stream")
	for name, value := range q.Send {
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	testkit.Must(n.t, err)
	defer resp.Body.Close()
	if resp.StatusCode != q.status {
		return fmt.Errorf("status %d, was %d", resp.StatusCode, q.status)
	}
	lines := bufio.NewScanner(resp.Body)
	events := scanEvents(lines, count)
	return cmp.Or(lines.Err(), q.compare("events", parse(q.answer), events))
}

// scanEvents lists up to count events as [name, data]. The name is nil if the event has none.
func scanEvents(lines *bufio.Scanner, count int) (events []any) {
	var name, data any
	for len(events) < count && lines.Scan() {
		field, value, _ := strings.Cut(lines.Text(), ": ")
		switch field {
		case "event":
			name = value
		case "data":
			data = parse([]byte(value))
		case "":
			if data != nil {
				events = append(events, []any{name, data})
			}
			name, data = nil, nil
		}
	}
	return events
}
