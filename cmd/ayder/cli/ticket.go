package cli

import (
	"encoding/json"
	"fmt"
	"io"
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
	ttl := ageFlag(f, "ttl", "how long it is valid (default 10m; 0: as long as the token)")
	endStreams := f.Bool("end-streams", false, "end its open streams when it expires")
	return func(s *session, args []string) (err error) {
		command := map[string]any{"url": args[0], "method": strings.ToUpper(*method)}
		if f.Changed("ttl") {
			command["ttl_ms"] = ttl.Milliseconds()
		}
		if *endStreams {
			command["end_streams"] = true
		}
		q := call{method: http.MethodPost, path: "/broker/tickets", repeat: true, asks: true}
		if q.body, err = json.Marshal(command); err != nil {
			return err
		}
		if s.json {
			return s.printAnswer(q)
		}
		var signed struct{ URL, Warning string }
		server := s.client.servers[0].String()
		err = s.client.exchange(s.ctx, q, func(resp *http.Response) error {
			if s.client.servers[0].Path != "" { // the library may have dropped it
				server = strings.TrimSuffix(resp.Request.URL.String(), q.path)
			}
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				return err
			}
			return decode(body, &signed)
		})
		if err != nil {
			return err
		}
		if signed.Warning != "" {
			s.warn("%s", signed.Warning)
		}
		_, err = fmt.Fprintf(s.Out, "%s%s\n", server, signed.URL)
		return err
	}
}
