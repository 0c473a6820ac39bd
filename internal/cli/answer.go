package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// get requests path and decodes the response into v, unless it is to be printed unchanged.
func (s *session) get(path string, query url.Values, v any) (done bool, err error) {
	return s.ask(getCall(path, query), v)
}

func getCall(path string, query url.Values) call {
	return call{method: http.MethodGet, path: path, query: query, repeat: true}
}

// allPages joins the pages of a list into one answer, because scripts expect a single JSON document. after returns the
// position that follows an item.
func (s *session) allPages(list string, after func(object) string) ([]byte, error) {
	all, query := []json.RawMessage{}, url.Values{"limit": {strconv.Itoa(listLimit)}}
	for {
		var page, last object
		var items []json.RawMessage
		if err := s.client.fetch(s.ctx, getCall("/broker/"+list, query), &page); err != nil {
			return nil, err
		}
		if err := decode(page[list], &items); err != nil {
			return nil, err
		}
		if all = append(all, items...); cell(page["truncated"]) != "true" || len(items) == 0 {
			joined, err := json.Marshal(all)
			body := fmt.Appendf(nil, `{"ok":true,%q:%s,"count":%d,"truncated":false`, list, joined, len(all))
			if page["role"] != nil {
				body = fmt.Appendf(body, `,"role":%s`, page["role"])
			}
			return append(body, '}'), err
		}
		if err := decode(items[len(items)-1], &last); err != nil {
			return nil, err
		}
		query.Set("after", after(last))
	}
}

// post sends a command as JSON and prints the answer.
func (s *session) post(path string, command any) error {
	return s.postJSON(call{path: path}, command)
}

// set is post for an idempotent command.
func (s *session) set(path string, command any) error {
	return s.postJSON(call{path: path, repeat: true}, command)
}

func (s *session) postJSON(q call, command any) (err error) {
	q.method = http.MethodPost
	if q.body, err = json.Marshal(command); err != nil {
		return err
	}
	return s.printAnswer(q)
}

// ask makes a call. done means that the response has already been printed.
func (s *session) ask(q call, v any) (done bool, err error) {
	body, _, err := s.client.do(s.ctx, q)
	if err != nil {
		return false, err
	}
	if s.json {
		return true, s.printJSON(body)
	}
	return false, decode(body, v)
}

// fetch makes a call and decodes the answer into v.
func (c *client) fetch(ctx context.Context, q call, v any) error {
	body, _, err := c.do(ctx, q)
	if err != nil {
		return err
	}
	return decode(body, v)
}

func decode(body []byte, v any) error {
	if err := json.Unmarshal(body, v); err != nil {
		return fmt.Errorf("cannot decode the response: %w", err)
	}
	return nil
}

// printAnswer makes a call and prints what the server says.
//
// The JSON is printed unchanged, so that scripts can rely on it. They get it even with --quiet.
func (s *session) printAnswer(q call) error {
	body, _, err := s.client.do(s.ctx, q)
	if err != nil || q.writes() && s.quiet && s.tables {
		return err
	}
	return s.printJSON(body)
}

func (s *session) printJSON(body []byte) error {
	_, err := fmt.Fprintf(s.Out, "%s\n", bytes.TrimSpace(body))
	return err
}

// segment escapes one segment of a path.
func segment(name string) string { return url.PathEscape(name) }
