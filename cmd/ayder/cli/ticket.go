package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"
)

var ticketCommands = []command{{
	name: "ticket", args: "PATH", count: [2]int{1, 1}, build: ticket,
	help: "Sign a path and query, and print a URL that works without a token",
}}

func ticket(f *pflag.FlagSet) func(*session, []string) error {
	method := f.StringP("method", "X", http.MethodGet, "the method that the URL is for")
	ttl := ageFlag(f, "ttl", "how long it is valid (default 10m; 0: for ever)")
	return func(s *session, args []string) (err error) {
		command := map[string]any{"url": args[0], "method": strings.ToUpper(*method)}
		if f.Changed("ttl") {
			command["ttl_ms"] = ttl.Milliseconds()
		}
		q := call{method: http.MethodPost, path: "/broker/tickets", repeat: true, asks: true}
		if q.body, err = json.Marshal(command); err != nil {
			return err
		}
		var signed struct{ URL string }
		if done, err := s.ask(q, &signed); done || err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.Out, "%s%s\n", s.client.servers[0], signed.URL)
		return err
	}
}
