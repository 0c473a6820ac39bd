package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
)

// ChangeKind says what a [Change] is.
type ChangeKind string

// The kinds of change. Reset and Synced have no key.
const (
	Put    ChangeKind = "put"
	Delete ChangeKind = "delete"
	Expire ChangeKind = "expire"
	Reset  ChangeKind = "reset"  // forget all keys: a Put follows for each that exists
	Synced ChangeKind = "synced" // those were all
)

// Change is an event of a watch.
type Change struct {
	Kind ChangeKind
	Key  string
	Entry
}

// noEvent is an id that no change has. The leader answers such an id with the current state.
const noEvent = "9223372036854775807"

// Watch yields the keys with a prefix, between a Reset and a Synced, and then every change to them. After a lost
// connection it resumes where it was. If the server no longer has those changes, it starts over with a Reset.
func (kv KV) Watch(ctx context.Context, prefix string) iter.Seq2[Change, error] {
	return iterate(ctx, func(yield func(Change) bool) error {
		q := Request{Path: kv.path, Query: url.Values{"watch": {"1"}, "consistency": {"leader"}}, Wait: streamHeartbeat}
		if prefix != "" {
			q.Query.Set("prefix", prefix)
		}
		w := watcher{yield: yield, last: noEvent}
		for {
			q.Header = http.Header{"Accept": {"text/event-stream"}, "Last-Event-Id": {w.last}}
			if err := kv.client.Stream(ctx, q, w.read); err != nil || w.stopped || !sleep(ctx, pauseMin) {
				return err
			}
		}
	})
}

type watcher struct {
	yield   func(Change) bool
	last    string // the id to resume from; noEvent until the state is complete
	stopped bool   // by the caller's loop
}

// read returns nil if the stream breaks, so that each connection has all of RetryFor.
func (w *watcher) read(resp *http.Response) error {
	for event := range events(resp.Body) {
		kind := ChangeKind(event["event"])
		if kind == Reset {
			w.last = noEvent
		} else if kind == Synced || w.last != noEvent {
			w.last = cmp.Or(event["id"], w.last)
		}
		if kind == "" {
			continue
		}
		var data struct {
			Entry
			Key            string
			BinaryKey      []byte `json:"key_b64"`
			Error, Message string
		}
		if err := json.Unmarshal([]byte(event["data"]), &data); err != nil {
			return fmt.Errorf("decode an event: %w", err)
		}
		switch {
		case data.Error == "storage_damaged":
			return &Error{Status: http.StatusInternalServerError, Code: data.Error, Message: data.Message}
		case kind == "error": // If the cause lasts, the next request is refused for it.
			return nil
		}
		if w.stopped = !w.yield(Change{kind, data.Key + string(data.BinaryKey), data.Entry}); w.stopped {
			break
		}
	}
	return nil
}

// events yields the fields of each server-sent event that arrives whole.
func events(body io.Reader) iter.Seq[map[string]string] {
	return func(yield func(map[string]string) bool) {
		lines, event := bufio.NewReader(body), map[string]string{}
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			if name, value, ok := strings.Cut(line, ":"); ok {
				event[name] = strings.TrimSpace(value)
				continue
			}
			if !yield(event) {
				return
			}
			clear(event)
		}
	}
}
