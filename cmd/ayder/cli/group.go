package cli

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/pflag"

	"ayder/internal/units"
)

var groupCommands = []command{
	{name: "group list", count: [2]int{0, 0}, help: "List the groups", build: groupList},
	{
		name: "group describe", args: "GROUP", count: [2]int{1, 1}, build: groupDescribe,
		help: "Show a group's committed offsets, lag, losses and members",
	},
	{
		name: "group commit", args: "GROUP TOPIC PARTITION OFFSET", count: [2]int{4, 4}, build: groupCommit,
		help: "Move a group's committed offset forward",
	},
	{
		name: "group reset", args: "GROUP TOPIC", count: [2]int{1, 2}, build: groupReset,
		help: "Reset a group's committed offsets, forward or backward",
	},
	{
		name: "group delete", args: "GROUP", count: [2]int{1, 1}, build: groupDelete,
		help: "Delete a group, or its offsets in one topic",
	},
}

var groupList = listing{view: view{"groups", "group state members partitions lag lost topics"}, key: "group"}.build

func groupDescribe(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.show("/broker/groups/"+segment(args[0]),
			view{"", "group state generation lag lost at_risk patterns"},
			view{"partitions", "topic partition committed_offset next_offset lag lost at_risk member"},
			view{"members", "member session_ms topics pattern"})
	}
}

func groupCommit(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		partition, err := numberArg("PARTITION", args[2], 32)
		if err != nil {
			return err
		}
		offset, err := numberArg("OFFSET", args[3], 63)
		if err != nil {
			return err
		}
		q, err := commitCall(args[0], args[1], uint32(partition), offset)
		if err != nil {
			return err
		}
		return s.printAnswer(q)
	}
}

func groupReset(f *pflag.FlagSet) func(*session, []string) error {
	partition := f.Uint32("partition", 0, "only this partition")
	to := f.String("to", "", "earliest, latest, an offset, "+units.TimeForms+" (required)")
	pattern := f.String("pattern", "", "instead of TOPIC, all topics that match; a star stands for any characters")
	dryRun := f.Bool("dry-run", false, "only show the offsets and the lag that would result")
	return func(s *session, args []string) error {
		if f.Changed("pattern") == (len(args) == 2) {
			return usagef("give either TOPIC or --pattern")
		}
		target, err := s.resetTarget(*to)
		if err != nil {
			return err
		}
		command, columns := map[string]any{"to": target}, "partition committed_offset"
		if len(args) == 2 {
			command["topic"] = args[1]
		} else {
			command["pattern"], columns = *pattern, "topic "+columns
		}
		if *dryRun {
			command["dry_run"], columns = true, columns+" lag"
		}
		if f.Changed("partition") {
			command["partition"] = *partition
		}
		body, err := json.Marshal(command)
		if err != nil {
			return err
		}
		q := call{method: http.MethodPost, path: "/broker/groups/" + segment(args[0]) + "/reset", body: body}
		if body, _, err = s.client.do(s.ctx, q); err != nil {
			return err
		}
		if pastEveryEnd(*to, body) {
			s.warn("--to %s is read as an offset, which no partition has reached, so the group skips all messages; "+
				"write latest, or %s", *to, units.TimeForms)
		}
		if s.quiet && s.tables {
			return nil
		}
		return s.showAnswer(body, view{"partitions", columns})
	}
}

// pastEveryEnd tells from the answer to a reset whether its target was a number beyond all messages, as a Unix time is.
func pastEveryEnd(to string, answer []byte) bool {
	var reset struct {
		Partitions []struct {
			Committed *uint64 `json:"committed_offset"`
		}
	}
	offset, err := strconv.ParseUint(to, 10, 63)
	if err != nil || decode(answer, &reset) != nil {
		return false
	}
	for _, p := range reset.Partitions {
		if p.Committed != nil && *p.Committed+1 >= offset { // a server may show the last offset, not the next
			return false
		}
	}
	return offset > 0
}

// resetTarget is the "to" field in the form that the server expects.
func (s *session) resetTarget(to string) (any, error) {
	if to == "earliest" || to == "latest" {
		return to, nil
	}
	if offset, err := strconv.ParseUint(to, 10, 63); err == nil {
		return map[string]any{"offset": offset}, nil
	}
	if ms, ok := s.parseTime(to); ok {
		return map[string]any{"ts_ms": ms}, nil
	}
	return nil, usagef("--to %q is not earliest, latest, an offset, %s", to, units.TimeForms)
}

func groupDelete(f *pflag.FlagSet) func(*session, []string) error {
	topic := f.String("topic", "", "delete only the offsets in this topic; the group may go on reading others")
	return func(s *session, args []string) error {
		var answer struct{ Deleted bool }
		q := call{method: http.MethodDelete, path: "/broker/groups/" + segment(args[0])}
		if f.Changed("topic") {
			q.query = url.Values{"topic": {*topic}}
		}
		body, header, err := s.client.do(s.ctx, q)
		if err != nil || (s.quiet && s.tables) {
			return err
		}
		if decode(body, &answer) == nil && !answer.Deleted {
			s.sayCluster(header, chooseCluster)
		}
		return s.printJSON(body)
	}
}

// commitCall advances a group's offset, in the server's convention. It is idempotent.
func commitCall(group, topic string, partition uint32, offset uint64) (call, error) {
	body, err := json.Marshal(map[string]any{"group": group, "topic": topic, "partition": partition, "offset": offset})
	return call{method: http.MethodPost, path: "/broker/commit", body: body, repeat: true}, err
}
