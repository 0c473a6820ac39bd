package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/pflag"

	"ayder/internal/textfile"
)

var atomicCommands = []command{{
	name: "atomic", args: "[FILE]", count: [2]int{0, 1}, build: writeAtomic,
	help: "Perform the JSON operations in FILE or standard input, all or none",
}}

func writeAtomic(f *pflag.FlagSet) func(*session, []string) error {
	key := f.String("idempotency-key", "", "running the command again with this key changes nothing")
	return func(s *session, args []string) error {
		text, err := s.value(nil, cmp.Or(args...))
		if err != nil {
			return err
		}
		body, err := atomicBody(textfile.TrimBOM(text))
		if err != nil {
			return err
		}
		q := call{method: http.MethodPost, path: "/broker/atomic", repeat: true, body: body}
		// The user's offsets follow --commit-is, as they do in 'group commit'.
		q.header = map[string]string{"Ayder-Compat": "on"}
		var named struct {
			Key string `json:"idempotency_key"`
		}
		_ = json.Unmarshal(body, &named)
		q.autoKey = named.Key == "" // the server judges the body
		if *key != "" {
			q.query = url.Values{"idempotency_key": {*key}}
		}
		return s.printAnswer(q)
	}
}

// atomicBody takes operations one after the other, an array of them, or the whole body of a request.
func atomicBody(text []byte) ([]byte, error) {
	var whole struct{ Ops json.RawMessage }
	if json.Unmarshal(text, &whole) == nil && whole.Ops != nil {
		return text, nil
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return fmt.Appendf(nil, `{"ops":%s}`, text), nil
	}
	var ops [][]byte
	for in := json.NewDecoder(bytes.NewReader(text)); ; {
		var op json.RawMessage
		if err := in.Decode(&op); err == io.EOF {
			return fmt.Appendf(nil, `{"ops":[%s]}`, bytes.Join(ops, []byte(","))), nil
		} else if err != nil {
			return nil, fmt.Errorf("ops[%d] is not JSON, and nothing was sent: %w", len(ops), err)
		}
		ops = append(ops, op)
	}
}
