package cli

import (
	"net/http"

	"github.com/spf13/pflag"
)

var healthCommands = []command{
	{
		name: "health", count: [2]int{0, 0}, build: checkHealth, nodes: true,
		help: "Check that a server is up, or with --ready that it accepts writes; exit code 0 or 1",
	},
	{
		name: "doctor", count: [2]int{0, 0}, build: doctor, nodes: true, notes: doctorNotes,
		help: "Show every node's problems, why requests were slow, and advice on its host; exit code 1 for a problem",
	},
}

// checkHealth checks whether the server responds, or accepts writes. The exit code is the result, for container
// engines, scripts and service units.
func checkHealth(f *pflag.FlagSet) func(*session, []string) error {
	ready := f.Bool("ready", false,
		"check that it accepts writes: not recovering, has a leader, disk healthy")
	wait := f.Duration("wait", 0, "how long to wait for it")
	return func(s *session, _ []string) error {
		if f.Changed("retry") {
			s.warn("--retry does not apply to this command; use --wait")
		}
		s.client.retry = *wait
		s.client.failFast.Store(*wait == 0)
		q := call{method: http.MethodGet, path: "/health", repeat: true}
		if *ready {
			q.path = "/ready"
		}
		return s.printAnswer(q)
	}
}
