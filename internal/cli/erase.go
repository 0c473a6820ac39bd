package cli

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/pflag"
)

const eraseWait = 24 * time.Hour // a large log may have to be rewritten

var eraseCommands = []command{
	{
		name: "erase", count: [2]int{0, 0}, build: erase,
		help: "Remove deleted data from the files of each given server; exit code 1 if any is left",
	},
}

// erase visits every server, also after a failure, because each has its own files.
func erase(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, _ []string) (err error) {
		for _, server := range s.client.servers {
			c := s.client.of(server)
			c.retry = s.client.retry
			c.failFast.Store(s.client.failFast.Load())
			if failed := s.eraseOn(c); failed != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", server.Host, failed))
			}
		}
		return err
	}
}

func (s *session) eraseOn(c *client) error {
	body, _, err := c.do(s.ctx, call{method: http.MethodPost, path: "/admin/erase", repeat: true, wait: eraseWait})
	if err != nil {
		return err
	}
	var answer struct {
		Kept []struct{ Kind, Name, Reason string }
	}
	err = errors.Join(decode(body, &answer), s.printJSON(body))
	for _, k := range answer.Kept {
		err = errors.Join(err, fmt.Errorf("%s %s is not erased: %s", k.Kind, k.Name, k.Reason))
	}
	return err
}
