package cli

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"

	"github.com/spf13/pflag"

	"ayder/internal/units"
	"ayder/link"
)

const linkColumns = "name remote state lag lost last_contact_ms reason"

var linkCommands = []command{
	{name: "link list", count: [2]int{0, 0}, help: "List the links, and the edges that call here", build: linkList},
	forgetEdge,
	{
		name: "link set", args: "LINK REMOTE", count: [2]int{2, 2}, build: linkSet,
		help: "Create or replace a link, which copies a topic to or from another server, each message once",
	},
	onLink("describe", "Show a link", func(s *session, path string) error {
		return s.show(path, view{"", linkColumns}, view{"", "push pull into key_prefix warning"})
	}),
	onLink("pause", "Copy nothing until the link is resumed", func(s *session, path string) error {
		var spec link.Spec
		if err := s.client.fetch(s.ctx, getCall(path, nil), &spec); err != nil {
			return err
		}
		spec.Paused = true
		return s.putLink(path, spec)
	}),
	{
		name: "link resume", args: "LINK", count: [2]int{1, 1}, build: linkResume,
		help: "Have a link go on now that is paused, waiting, blocked or diverged, or dismiss its warning",
	},
	onLink("delete", "Delete a link; its messages stay", func(s *session, path string) error {
		return s.printAnswer(call{method: http.MethodDelete, path: path})
	}),
}

func linkPath(name string) string { return "/broker/links/" + segment(name) }

// onLink is a command that takes only a link's name.
func onLink(verb, help string, do func(s *session, path string) error) command {
	build := func(*pflag.FlagSet) func(*session, []string) error {
		return func(s *session, args []string) error { return do(s, linkPath(args[0])) }
	}
	return command{name: "link " + verb, args: "LINK", count: [2]int{1, 1}, help: help, build: build}
}

var linkList = withEdges(listing{view: view{"links", linkColumns}, whole: true})

func linkSet(f *pflag.FlagSet) func(*session, []string) error {
	var spec link.Spec
	f.StringVar(&spec.Push, "push", "", "the topic of this server to copy to the remote")
	f.StringVar(&spec.Pull, "pull", "", "the topic of the remote to copy to this server")
	f.StringVar(&spec.Into, "into", "", "the topic on the other side, if it has another name")
	f.StringVar(&spec.KeyPrefix, "key-prefix", "", "copy only the messages whose key begins with this")
	return func(s *session, args []string) error {
		spec.Remote = args[1]
		if (spec.Push == "") == (spec.Pull == "") {
			return usagef("give either --push or --pull")
		}
		return s.putLink(linkPath(args[0]), spec)
	}
}

func (s *session) putLink(path string, spec link.Spec) error {
	body, _ := json.Marshal(spec) // it has only texts and a flag
	return s.changeLink(call{method: http.MethodPut, path: path, body: body, repeat: true})
}

// changeLink is printAnswer that also says the answer's warning where a person sees it.
func (s *session) changeLink(q call) error {
	body, _, err := s.client.do(s.ctx, q)
	if err != nil {
		return err
	}
	var answer struct{ Warning string }
	if json.Unmarshal(body, &answer) == nil && answer.Warning != "" {
		fmt.Fprintln(s.Err, "warning:", answer.Warning)
	}
	if s.quiet && s.tables {
		return nil
	}
	return s.printJSON(body)
}

func linkResume(f *pflag.FlagSet) func(*session, []string) error {
	text := f.String("from", "", "where stopped partitions go on: earliest, latest, an offset, or a time of storing")
	return func(s *session, args []string) error {
		from := map[string]any{}
		if end, ok := map[string]int64{"earliest": 0, "latest": math.MaxInt64}[*text]; ok {
			from["offset"] = end
		} else if offset, err := strconv.ParseUint(*text, 10, 63); err == nil {
			from["offset"] = offset
		} else if ms, ok := s.parseTime(*text); ok {
			from["from_ts_ms"] = ms
		} else if *text != "" {
			return usagef("--from %q is not earliest, latest, an offset, %s", *text, units.TimeForms)
		}
		body, _ := json.Marshal(from) // it has only a number
		return s.changeLink(call{method: http.MethodPost, path: linkPath(args[0]) + "/resume", body: body})
	}
}
