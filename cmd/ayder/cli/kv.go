package cli

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"ayder/internal/backoff"
)

var kvCommands = []command{
	{
		name: "kv get", args: "NS KEY", count: [2]int{2, 2}, build: kvGet,
		help: "Print a key's value, unchanged",
	},
	{
		name: "kv meta", args: "NS KEY", count: [2]int{2, 2}, build: kvMeta,
		help: "Print a key's version and remaining TTL",
	},
	{
		name: "kv put", args: "NS KEY [VALUE]", count: [2]int{2, 3}, build: kvPut,
		help: "Set a key to VALUE, or to standard input",
	},
	{
		name: "kv increment", args: "NS KEY", count: [2]int{2, 2}, build: kvIncrement, notes: incrementNotes,
		help: "Add to a key that holds an integer, and print the new value",
	},
	{name: "kv delete", args: "NS KEY", count: [2]int{2, 2}, help: "Delete a key", build: kvDelete},
	{
		name: "kv list", args: "NS", count: [2]int{1, 1}, build: kvList,
		help: "List keys with their versions, one per line",
	},
	{
		name: "kv watch", args: "NS", count: [2]int{1, 1}, build: kvWatch, notes: watchNotes,
		help: "Print changes to a namespace as they happen",
	},
}

// keyPath returns a key's URL path. Slashes are kept. Every other special character is escaped, and so is an ending
// that looks like the metadata call's path.
func keyPath(ns, key string) string {
	escaped := strings.ReplaceAll(url.PathEscape(key), "%2F", "/")
	if rest, ok := strings.CutSuffix(escaped, "/meta"); ok {
		escaped = rest + "%2Fmeta"
	}
	return "/kv/" + segment(ns) + "/" + escaped
}

func kvGet(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		q := call{method: http.MethodGet, path: keyPath(args[0], args[1]), repeat: true}
		if s.json {
			return s.printAnswer(q)
		}
		q.query = url.Values{"raw": {"1"}}
		body, _, err := s.client.do(s.ctx, q)
		if err != nil {
			return err
		}
		_, err = s.Out.Write(body)
		return err
	}
}

func kvMeta(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.printAnswer(call{method: http.MethodGet, path: keyPath(args[0], args[1]) + "/meta", repeat: true})
	}
}

func historyOfCAS(f *pflag.FlagSet) *string {
	return f.String("history", "", "the history that came with --cas, so that a version from before a restore fails")
}

func kvPut(f *pflag.FlagSet) func(*session, []string) error {
	cas := f.Uint64("cas", 0, "only if the key has this version; 0: only if it does not exist")
	history := historyOfCAS(f)
	ttl := ageFlag(f, "ttl", "expire the key after this long")
	file := f.String("file", "", "read the value from this file")
	return func(s *session, args []string) error {
		value, err := s.value(args[2:], *file)
		if err != nil {
			return err
		}
		query := url.Values{}
		if f.Changed("cas") {
			query.Set("cas", strconv.FormatUint(*cas, 10))
		}
		if *history != "" {
			query.Set("history", *history)
		}
		if *ttl > 0 {
			query.Set("ttl_ms", strconv.FormatInt(ttl.Milliseconds(), 10))
		}
		return s.printAnswer(call{method: http.MethodPut, path: keyPath(args[0], args[1]), query: query, body: value})
	}
}

// value is an argument, a file's content, or what standard input holds.
func (s *session) value(args []string, file string) ([]byte, error) {
	switch {
	case len(args) > 0 && file != "":
		return nil, usagef("VALUE and --file are mutually exclusive")
	case len(args) > 0:
		return []byte(args[0]), nil
	case file != "":
		return os.ReadFile(file)
	}
	return io.ReadAll(s.In)
}

func kvIncrement(f *pflag.FlagSet) func(*session, []string) error {
	by := f.String("by", "1", "the `amount` to add, which may be negative") // pflag's integers take 010 for 8
	ttl := ageFlag(f, "ttl", "if this creates the key, expire it after this long")
	key := f.String("idempotency-key", "", "running the command again with this key adds nothing")
	return func(s *session, args []string) error {
		amount, err := strconv.ParseInt(*by, 10, 64)
		if err != nil {
			return usagef("--by %q is not a decimal integer of 64 bits", *by)
		}
		query := url.Values{"increment": {strconv.FormatInt(amount, 10)}}
		if *ttl > 0 {
			query.Set("ttl_ms", strconv.FormatInt(ttl.Milliseconds(), 10))
		}
		if *key != "" {
			query.Set("idempotency_key", *key)
		}
		err = s.printCount(call{method: http.MethodPatch, path: keyPath(args[0], args[1]), query: query, autoKey: true})
		if refusal(err).Code == "method_not_allowed" {
			return fmt.Errorf("upgrade the server: an increment needs version 0.9.0 or newer: %w", err)
		}
		return err
	}
}

// printCount makes an increment, and prints the new value.
func (s *session) printCount(q call) error {
	if s.json {
		return s.printAnswer(q)
	}
	var count struct{ Value int64 }
	if err := s.client.fetch(s.ctx, q, &count); err != nil {
		return err
	}
	_, err := fmt.Fprintln(s.Out, count.Value)
	return err
}

func kvDelete(f *pflag.FlagSet) func(*session, []string) error {
	cas := f.Uint64("cas", 0, "only if the key has this version")
	history := historyOfCAS(f)
	return func(s *session, args []string) error {
		query := url.Values{}
		if f.Changed("cas") {
			query.Set("cas", strconv.FormatUint(*cas, 10))
		}
		if *history != "" {
			query.Set("history", *history)
		}
		return s.printAnswer(call{method: http.MethodDelete, path: keyPath(args[0], args[1]), query: query})
	}
}

// kvPage is one page of a list.
type kvPage struct {
	Keys []struct {
		Key    string `json:"key"`
		KeyB64 []byte `json:"key_b64"`
		CAS    uint64 `json:"cas"`
	} `json:"keys"`
	Truncated bool   `json:"truncated"`
	After     string `json:"next_after"`
	AfterB64  []byte `json:"next_after_b64"`
	LastEvent string `json:"last_event_id"`
}

func kvList(f *pflag.FlagSet) func(*session, []string) error {
	prefix := f.String("prefix", "", "only keys with this prefix")
	return func(s *session, args []string) error {
		query := url.Values{"limit": {strconv.Itoa(listLimit)}}
		if *prefix != "" {
			query.Set("prefix", *prefix)
		}
		if s.tables {
			fmt.Fprintln(s.Out, "CAS\tKEY")
		}
		for {
			body, _, err := s.client.do(s.ctx, getCall("/kv/"+segment(args[0]), query))
			if err != nil {
				return err
			}
			var page kvPage
			if err := decode(body, &page); err != nil {
				return err
			}
			if s.json {
				err = s.printJSON(body)
			} else {
				err = s.printKeys(&page)
			}
			if err != nil || !page.Truncated {
				return err
			}
			query.Set("after", page.After+string(page.AfterB64)) // there is one of the two
		}
	}
}

// printKeys prints cas and key; one that is not UTF-8 comes as it is.
func (s *session) printKeys(page *kvPage) error {
	for _, k := range page.Keys {
		if _, err := fmt.Fprintf(s.Out, "%d\t%s%s\n", k.CAS, k.Key, k.KeyB64); err != nil {
			return err
		}
	}
	return nil
}

// watchOnce prints the data of a stream of events until it ends; last is the id of the last one.
func (s *session) watchOnce(q call, last *string) error {
	q.header = map[string]string{"Accept": "text/event-stream", "Last-Event-ID": *last}
	return s.client.exchange(s.ctx, q, func(resp *http.Response) error { return s.printEvents(resp, last) })
}

func (s *session) printEvents(resp *http.Response, last *string) error {
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(make([]byte, 64<<10), lineBytesMax)
	event := map[string]string{}
	for lines.Scan() {
		if line := lines.Text(); line != "" { // an event counts only when it is whole: the stream may break anywhere
			name, value, _ := strings.Cut(line, ":")
			event[name] = strings.TrimPrefix(value, " ")
			continue
		}
		if event["event"] == "error" {
			return fmt.Errorf("the server ended the stream: %s", event["data"])
		}
		if data, ok := event["data"]; ok {
			if err := s.printJSON([]byte(data)); err != nil {
				return err
			}
		}
		*last = cmp.Or(event["id"], *last)
		clear(event)
	}
	return nil // however it ended: the caller asks again
}

// kvWatch prints changes of keys. A broken watch resumes after the last change that it saw.
func kvWatch(f *pflag.FlagSet) func(*session, []string) error {
	prefix := f.String("prefix", "", "only keys with this prefix")
	return func(s *session, args []string) error {
		q := getCall("/kv/"+segment(args[0]), url.Values{"limit": {"1"}})
		if *prefix != "" {
			q.query.Set("prefix", *prefix)
		}
		var now kvPage // where to resume if the stream breaks before its first event
		if err := s.client.fetch(s.ctx, q, &now); err != nil {
			return err
		}
		q.query.Del("limit")
		q.query.Set("watch", "1")
		q.wait = heartbeatEvery
		for last := now.LastEvent; ; {
			if err := s.watchOnce(q, &last); err != nil || !backoff.Sleep(s.ctx, followPause) {
				return err
			}
		}
	}
}
