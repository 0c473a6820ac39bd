package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
)

// get requests path and decodes the response into v, unless it is to be printed unchanged.
func (s *session) get(path string, query url.Values, v any) (done bool, err error) {
	return s.ask(getCall(path, query), v)
}

func getCall(path string, query url.Values) call {
	return call{method: http.MethodGet, path: path, query: query, repeat: true}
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

// unitWarning is the server's doubt about a number without a unit. Only the flag knows whether the user wrote one: the
// request always has a bare number.
var unitWarning = regexp.MustCompile(`,"warning":"\w+(_ms is in milliseconds|_bytes is only)([^"\\]|\\.)*"`)

// printAnswer makes a call and prints what the server says.
//
// The JSON is printed unchanged, so that scripts can rely on it. They get it even with --quiet.
func (s *session) printAnswer(q call) error {
	body, _, err := s.client.do(s.ctx, q)
	if err != nil || (q.writes() && s.quiet && s.tables) {
		return err
	}
	if q.writes() {
		body = unitWarning.ReplaceAll(body, nil)
	}
	return s.printJSON(body)
}

func (s *session) printJSON(body []byte) error {
	_, err := fmt.Fprintf(s.Out, "%s\n", bytes.TrimSpace(body))
	return err
}

// segment escapes one segment of a path.
func segment(name string) string { return url.PathEscape(name) }
