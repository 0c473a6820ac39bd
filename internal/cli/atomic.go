package cli

import (
	"bytes"
	"cmp"
	"crypto/rand"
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
		var ops [][]byte
		for in := json.NewDecoder(bytes.NewReader(textfile.TrimBOM(text))); ; {
			var op json.RawMessage
			if err := in.Decode(&op); err == io.EOF {
				break
			} else if err != nil {
				return fmt.Errorf("ops[%d] is not JSON, and nothing was sent: %w", len(ops), err)
			}
			ops = append(ops, op)
		}
		return s.printAnswer(call{
			method: http.MethodPost, path: "/broker/atomic", repeat: true,
			query: url.Values{"idempotency_key": {cmp.Or(*key, rand.Text())}},
			body:  fmt.Appendf(nil, `{"ops":[%s]}`, bytes.Join(ops, []byte(","))),
		})
	}
}
