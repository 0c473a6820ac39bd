package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/pflag"
)

var eraseCommands = []command{
	{
		name: "erase", count: [2]int{0, 0}, build: erase, nodes: true,
		help: "Remove deleted data from the files of each given server; exit code 1 if any is left",
	},
}

// erase visits every server, also after a failure, because each has its own files.
func erase(f *pflag.FlagSet) func(*session, []string) error {
	archives := f.StringArray("archives", nil,
		"also erase the tiered files that are kept as the archive of this `topic` or pattern; may be repeated")
	return func(s *session, _ []string) (err error) {
		for _, server := range s.client.servers {
			c := s.client.of(server)
			c.retry = s.client.retry
			if failed := s.eraseOn(c, *archives); failed != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", server.Host, failed))
			}
		}
		return err
	}
}

// eraseOn asks for lines of progress, which tell a server that works for hours from a frozen one, and keep a proxy from
// cutting the request off. The result is the last line.
func (s *session) eraseOn(c *client, archives []string) error {
	var last []byte
	var answer struct {
		responseError
		OK   bool
		Kept []struct{ Kind, Name, Reason string }
	}
	q := call{
		method: http.MethodPost, path: "/admin/erase", repeat: true,
		header: map[string]string{"Accept": "application/x-ndjson"},
	}
	if archives != nil {
		q.body, _ = json.Marshal(map[string][]string{"archives": archives}) // Texts cannot fail.
	}
	err := c.exchange(s.ctx, q, func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			return err
		}
		body, answer.responseError = bytes.TrimSpace(body), responseError{}
		last = body[bytes.LastIndexByte(body, '\n')+1:]
		if decode(last, &answer) != nil || (!answer.OK && (answer.Code == "" || answer.Code == "erase_unfinished")) {
			why := cmp.Or(answer.Message, "the server stopped before it had finished")
			return fmt.Errorf("%s: %w", why, io.ErrUnexpectedEOF)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if !answer.OK {
		return fmt.Errorf("%s (%s)", answer.Message, answer.Code)
	}
	err = s.printJSON(last)
	for _, k := range answer.Kept {
		err = errors.Join(err, fmt.Errorf("%s is not erased: %s", strings.TrimSpace(k.Kind+" "+k.Name), k.Reason))
	}
	return err
}
