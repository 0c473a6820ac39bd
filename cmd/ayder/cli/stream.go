package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

var streamCommands = []command{
	{name: "stream list", args: "[PREFIX]", count: [2]int{0, 1}, help: "List the Durable Streams", build: streamList},
	{name: "stream create", args: "PATH", count: [2]int{1, 1}, help: "Create a stream", build: streamCreate},
	{
		name: "stream append", args: "PATH [DATA]", count: [2]int{1, 2}, build: streamAppend,
		help: "Append DATA, or all of standard input, to a stream",
	},
	{
		name: "stream read", args: "PATH", count: [2]int{1, 1}, build: streamRead,
		help: "Print a stream's bytes, or its JSON messages one per line",
	},
	{
		name: "stream close", args: "PATH", count: [2]int{1, 1}, help: "End a stream; it can still be read",
		build: onStream(call{method: http.MethodPost, header: map[string]string{streamClosed: "true"}, repeat: true}),
	},
	{
		name: "stream delete", args: "PATH", count: [2]int{1, 1}, help: "Delete a stream",
		build: onStream(call{method: http.MethodDelete}),
	},
}

const streamClosed = "Stream-Closed"

func streamPath(path string) string {
	return "/v1/stream/" + strings.ReplaceAll(segment(path), "%2F", "/")
}

// changeStream prints nothing, since the protocol's responses have no body.
func (s *session) changeStream(path string, q call) error {
	q.path = streamPath(path)
	_, _, err := s.client.do(s.ctx, q)
	return err
}

func onStream(q call) func(*pflag.FlagSet) func(*session, []string) error {
	return func(*pflag.FlagSet) func(*session, []string) error {
		return func(s *session, args []string) error { return s.changeStream(args[0], q) }
	}
}

var streamList = listing{view: view{"streams", "path content_type appends closed expires_ms"}, key: "path"}.build

func streamCreate(f *pflag.FlagSet) func(*session, []string) error {
	kind := f.String("type", "text/plain", "the content type; application/json holds messages, any other bytes")
	ttl := ageFlag(f, "ttl", "delete the stream when it has not been used for this long")
	return func(s *session, args []string) error {
		header := map[string]string{"Content-Type": *kind}
		if *ttl > 0 {
			header["Stream-TTL"] = fmt.Sprintf("%d", (*ttl+time.Second-1)/time.Second)
		}
		return s.changeStream(args[0], call{method: http.MethodPut, header: header, repeat: true})
	}
}

func streamAppend(f *pflag.FlagSet) func(*session, []string) error {
	kind := f.String("type", "", "the stream's content type (default: ask the server, which needs the read role)")
	return func(s *session, args []string) error {
		data, err := s.value(args[1:], "")
		if err != nil {
			return err
		}
		var end http.Header
		if *kind == "" { // HEAD would tell as well, but not why it fails
			q := getCall(streamPath(args[0]), url.Values{"offset": {"now"}})
			if _, end, err = s.client.do(s.ctx, q); err != nil {
				return err
			}
		}
		header := map[string]string{"Content-Type": cmp.Or(*kind, end.Get("Content-Type"))}
		return s.changeStream(args[0], call{method: http.MethodPost, header: header, body: data})
	}
}

func streamRead(f *pflag.FlagSet) func(*session, []string) error {
	offset := f.String("offset", "-1", "-1 for the start, now, or a Stream-Next-Offset")
	follow := f.BoolP("follow", "f", false, "keep waiting for appends until the stream is closed")
	return func(s *session, args []string) error { return s.readStream(args[0], *offset, *follow) }
}

func (s *session) readStream(path, offset string, follow bool) error {
	for q, read := getCall(streamPath(path), url.Values{"offset": {offset}}), s.client.do; ; {
		body, header, err := read(s.ctx, q)
		if err == nil {
			err = s.printStream(body, header.Get("Content-Type"))
		}
		if err != nil || header.Get(streamClosed) != "" || (!follow && header.Get("Stream-Up-To-Date") != "") {
			return err
		}
		q.query.Set("offset", header.Get("Stream-Next-Offset"))
		if follow {
			q.query["cursor"], read = header["Stream-Cursor"], s.client.pollStream
		}
	}
}

// pollStream is do as a long poll. The server chooses its length, which may be minutes, so silence is no failure: after
// a while a plain read shows whether the server is alive.
func (c *client) pollStream(ctx context.Context, q call) ([]byte, http.Header, error) {
	live := q
	live.query, live.wait = maps.Clone(q.query), requestTimeout
	live.query.Set("live", "long-poll")
	waiting, stop := context.WithTimeout(ctx, live.wait)
	defer stop()
	body, header, err := c.do(waiting, live)
	if waiting.Err() == nil {
		return body, header, err
	}
	return c.do(ctx, q)
}

func (s *session) printStream(body []byte, contentType string) error {
	if kind, _, _ := mime.ParseMediaType(contentType); kind == "application/json" && len(body) > 0 {
		var messages []json.RawMessage
		if err := decode(body, &messages); err != nil {
			return err
		}
		var lines bytes.Buffer
		for _, m := range messages {
			_ = json.Compact(&lines, m) // it has just been parsed
			lines.WriteByte('\n')
		}
		body = lines.Bytes()
	}
	_, err := s.Out.Write(body)
	return err
}
