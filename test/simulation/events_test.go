//go:build sim

package simulation

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"ayder/client"
)

// silenceMax is how long a program waits for a stream's next line, of which keep-alives are some.
const silenceMax = 45 * time.Second

// events follow each topic as a browser does, which connects again with the id of the last whole event.
func events(w *world) {
	for _, t := range append(w.lossyTopics(), w.orders.followed()) {
		s := &eventSource{account: w.main.newAccount("events", t), topic: t.name}
		s.next, s.prompt = map[place]uint64{}, t.name == "orders"
		path := "/broker/consume/" + t.name + "/stream"
		if len(t.partitions()) == 1 { // A partition's stream has other ids than a topic's.
			path += "/0"
		}
		w.main.run("events-"+t.name, func(*client.Client) error { return s.follow(pick(w.main.founders...), path) })
	}
}

type eventSource struct {
	*account
	topic, lastID string
	filter        string // the end of the query
}

// follow returns why the stream has ended.
func (s *eventSource) follow(n *node, path string) error {
	request, err := http.NewRequest("GET", "http://"+n.addr()+path+"?offset=earliest"+s.filter, nil)
	if err != nil {
		return err
	}
	request.Header = http.Header{"Authorization": {"Bearer dev"}, "Accept": {"text/event-stream"}}
	if s.lastID != "" {
		request.Header.Set("Last-Event-ID", s.lastID)
	}
	response, err := (&http.Client{Transport: &http.Transport{ResponseHeaderTimeout: silenceMax}}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, err := io.ReadAll(response.Body)
		if response.StatusCode < 500 && response.StatusCode != http.StatusTooManyRequests {
			s.found("%s is refused for good by %s, with the id %q: %s", path, n.name, s.lastID, text)
		}
		return errors.Join(fmt.Errorf("%s: %s", response.Status, text), err)
	}
	silence := time.AfterFunc(silenceMax, func() {
		s.note("the stream is silent, and closed: %v", response.Body.Close())
	})
	lines, id := bufio.NewReader(response.Body), s.lastID
	for data := ""; ; silence.Reset(silenceMax) {
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case name == "id":
			id = value
		case name == "data":
			data += value
		case line == "\n":
			s.lastID = id
			s.event(data)
			data = ""
		}
	}
}

func (s *eventSource) event(data string) {
	if data == "" {
		return
	}
	var e struct {
		client.Position
		Value, Error string
		Resets       []client.OffsetReset
	}
	s.must("an event", json.Unmarshal([]byte(data), &e))
	for _, r := range e.Resets {
		s.notice(r)
	}
	if e.Error != "" {
		s.note("the stream of %s says %s", s.topic, data)
	} else if e.Resets == nil {
		s.handle(s.topic, e.Position, []byte(e.Value))
	}
	if s.topic != "orders" {
		s.dawdle()
	}
}
