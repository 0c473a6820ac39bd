package cli

import (
	"encoding/json"
	"net/http"

	"github.com/spf13/pflag"
)

var pushCommands = []command{
	{
		name: "push set", args: queueArgs, count: [2]int{2, 2}, build: pushSet,
		help: "Have the server post a queue group's jobs to a URL, or change how",
	},
	{name: "push list", count: [2]int{0, 0}, help: "Show the status of all endpoints", build: pushList},
	{
		name: "push describe", args: queueArgs, count: [2]int{2, 2}, build: pushDescribe,
		help: "Show an endpoint's status, settings and secret",
	},
	{
		name: "push delete", args: queueArgs, count: [2]int{2, 2}, build: queueCall(http.MethodDelete, "/push"),
		help: "Stop posting a queue group's jobs, and keep the group",
	},
}

var pushList = listing{
	view: view{"runners", "name state successes failures last_success reason"}, kind: "push",
}.build

func pushSet(f *pflag.FlagSet) func(*session, []string) error {
	f.String("remote", "", "a name in the server's --remotes-file")
	f.String("path", "", "a path below the remote's URL")
	f.String("public-url", "", "an https URL instead of a remote, if the server has --push-public")
	f.String("content-type", "", "of the requests; by default JSON or binary, as each value is")
	f.Bool("pass-headers", false, "send a message's Content-Type, traceparent and CloudEvent under their own names")
	unchanged := f.StringSlice("unchanged-headers", nil,
		`a message's headers to send under their own names, such as a sender's signature; "" for none`)
	f.Uint32("concurrency", 0, "requests at a time; 8 for a new endpoint")
	f.Duration("request-timeout", 0, "how long the receiver has to respond; 15s for a new endpoint")
	f.Float64("rate", 0, "requests a second; 0 is no limit")
	f.Bool("paused", false, "send nothing until --paused=false")
	rotate := f.Bool("rotate-secret", false, "make a new secret; the old one also signs for a day")
	return func(s *session, args []string) error {
		settings := queueSettings(f, "remote", "path", "public-url", "content-type", "concurrency", "request-timeout",
			"pass-headers", "rate", "paused", "rotate-secret")
		// --url and --timeout are the client's own.
		for flag, field := range map[string]string{"public_url": "url", "request_timeout_ms": "timeout_ms"} {
			if value, given := settings[flag]; given {
				settings[field] = value
				delete(settings, flag)
			}
		}
		if f.Changed("unchanged-headers") {
			settings["unchanged_headers"] = *unchanged
		}
		body, err := json.Marshal(settings)
		if err != nil {
			return err
		}
		path := queuePath(args) + "/push"
		return s.printAnswer(call{method: http.MethodPut, path: path, body: body, repeat: !*rotate})
	}
}

func pushDescribe(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.show(queuePath(args)+"/push", view{"", "state successes failures last_success_ms reason"},
			view{"", "remote path url concurrency timeout_ms rate secret"})
	}
}
