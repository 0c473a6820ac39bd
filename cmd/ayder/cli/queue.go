package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ayder/broker"
)

const (
	queueArgs    = "TOPIC QUEUE"
	receiptArgs  = queueArgs + " RECEIPT…"
	queueColumns = "topic group waiting in_flight delayed oldest_ms dead_letters"
)

var queueCommands = []command{
	{name: "queue list", count: [2]int{0, 0}, help: "List the queue groups", build: queueList},
	{
		name: "queue describe", args: queueArgs, count: [2]int{2, 2}, build: queueDescribe,
		help: "Show what waits in a queue group, and its settings",
	},
	{
		name: "queue set", args: queueArgs, count: [2]int{2, 2}, build: queueSet,
		help: "Create a queue group, or change its settings",
	},
	{
		name: "queue take", args: queueArgs, count: [2]int{2, 2}, build: queueTake,
		help: "Lease messages and print each as a line of JSON, with its receipt",
	},
	{
		name: "queue ack", args: receiptArgs, count: [2]int{3, -1}, build: queueVerdict("ack"),
		help: "Acknowledge messages",
	},
	{
		name: "queue nack", args: receiptArgs, count: [2]int{3, -1}, build: queueVerdict("nack"),
		help: "Give messages back for another attempt",
	},
	{
		name: "queue release", args: receiptArgs, count: [2]int{3, -1}, build: queueVerdict("release"),
		help: "Give messages back without using an attempt",
	},
	{
		name: "queue extend", args: receiptArgs, count: [2]int{3, -1}, build: queueVerdict("extend"),
		help: "Extend the leases of messages",
	},
	{
		name: "queue reject", args: receiptArgs, count: [2]int{3, -1}, build: queueVerdict("reject"),
		help: "Move messages to the dead-letter topic",
	},
	{
		name: "queue jobs", args: queueArgs, count: [2]int{2, 2}, build: queueJobs,
		help: "List leased and delayed jobs, or dead letters",
	},
	{
		name: "queue cancel", args: queueArgs + " PARTITION OFFSET", count: [2]int{4, 4},
		build: queueOneJob("cancel", "the dead-letter topic, if the message is there", "partition", "offset"),
		help:  "Cancel one job",
	},
	{
		name: "queue redrive", args: queueArgs + " [OFFSET]", count: [2]int{2, 3},
		build: queueOneJob("redrive", "an earlier dead-letter topic, if the offset is there", "offset"),
		help:  "Return all dead letters to their queue group, or the one at an offset",
	},
	{
		name: "queue pause", args: queueArgs, count: [2]int{2, 2}, build: queueCall(http.MethodPost, "/pause"),
		help: "Stop handing out jobs",
	},
	{
		name: "queue resume", args: queueArgs, count: [2]int{2, 2}, build: queueCall(http.MethodPost, "/resume"),
		help: "Hand out jobs again",
	},
	{
		name: "queue purge", args: queueArgs, count: [2]int{2, 2}, build: queueCall(http.MethodPost, "/purge"),
		help: "Cancel all jobs of a queue group",
	},
	{
		name: "queue delete", args: queueArgs, count: [2]int{2, 2}, build: queueCall(http.MethodDelete, ""),
		help: "Delete a queue group",
	},
}

func queuePath(args []string) string {
	return "/broker/queues/" + segment(args[0]) + "/" + segment(args[1])
}

var queueList = listing{
	view: view{"queues", queueColumns}, key: "topic group", later: "settings.dispatch limited",
}.build

func queueDescribe(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.show(queuePath(args), view{"", queueColumns + " dead_pending limited"},
			view{"totals", "delivered retried acked dead expired cancelled"},
			view{"settings", "lease_ms max_attempts backoff_ms backoff_max_ms max_in_flight ordered " +
				"dead_letter_topic paused dispatch"})
	}
}

func queueSet(f *pflag.FlagSet) func(*session, []string) error {
	f.Duration("lease", 0, "how long a worker has for a message; 30s for a new group")
	f.Uint32("max-attempts", 0, "attempts before a message is a dead letter; 0 is no limit; 5 for a new group")
	f.Duration("backoff", 0, "the wait after the first failed attempt, which then doubles; 1s for a new group")
	f.Duration("backoff-max", 0, "the longest wait; 5m for a new group")
	f.String("dead-letter-topic", "", "TOPIC.QUEUE.dead for a new group")
	f.Uint32("max-in-flight", 0, "messages that may be leased at a time; 10000 for a new group")
	f.Bool("ordered", false, "hand out the messages of a key one after the other")
	f.String("dispatch", "",
		"which partition gives the next job: batched (as in a new group), priority (the lowest) or fair (each in turn)")
	f.String("start", "", "where a new group begins: earliest or latest")
	names := []string{
		"lease", "max-attempts", "backoff", "backoff-max", "dead-letter-topic", "max-in-flight", "ordered", "dispatch",
		"start",
	}
	return func(s *session, args []string) error {
		body, err := json.Marshal(queueSettings(f, names...))
		if err != nil {
			return err
		}
		return s.printAnswer(call{method: http.MethodPut, path: queuePath(args), body: body, repeat: true})
	}
}

// queueSettings has those of the flags that were given, as members of a JSON body.
func queueSettings(f *pflag.FlagSet, names ...string) map[string]any {
	settings := map[string]any{}
	for _, flag := range names {
		switch name, value := queueFlag(f, flag); {
		case name == "":
		case f.Lookup(flag).Value.Type() == "string":
			settings[name] = value
		default:
			settings[name] = json.RawMessage(value)
		}
	}
	return settings
}

// queueFlag is a flag's name and value as the server has them. The name is empty unless the flag was given.
func queueFlag(f *pflag.FlagSet, flag string) (name, value string) {
	if !f.Changed(flag) {
		return "", ""
	}
	name = strings.ReplaceAll(flag, "-", "_")
	if d, err := f.GetDuration(flag); err == nil {
		return name + "_ms", strconv.FormatInt(d.Milliseconds(), 10)
	}
	return name, f.Lookup(flag).Value.String()
}

func queueQuery(f *pflag.FlagSet, flags ...string) url.Values {
	query := url.Values{}
	for _, flag := range flags {
		if name, value := queueFlag(f, flag); name != "" {
			query.Set(name, value)
		}
	}
	return query
}

func queueTake(f *pflag.FlagSet) func(*session, []string) error {
	f.Uint32("limit", 1, "the most messages to take")
	f.Duration("lease", 0, "how long to lease them, instead of the group's lease")
	wait := f.Duration("wait", 0, "how long to wait for a message; at most 30s")
	return func(s *session, args []string) error {
		var answer struct {
			Messages []json.RawMessage `json:"messages"`
			Limited  string            `json:"limited"`
			Created  bool              `json:"created"`
			Warning  string            `json:"warning"`
		}
		// Taking again after a lost answer costs the lost messages an attempt, as a worker's crash would.
		done, err := s.ask(call{
			method: http.MethodPost, path: queuePath(args) + "/take", query: queueQuery(f, "limit", "lease", "wait"),
			repeat: true, wait: min(*wait, time.Minute),
		}, &answer)
		if done || err != nil {
			return err
		}
		if answer.Created {
			s.notice("created the queue group %s, which starts at the oldest message of %s", args[1], args[0])
		}
		switch {
		case answer.Warning != "":
			s.warn("%s", answer.Warning)
		case answer.Limited == "paused":
			s.notice("the group is paused")
		case answer.Limited != "":
			s.notice("the group has reached its limit %s", answer.Limited)
		}
		for _, m := range answer.Messages {
			if _, err := fmt.Fprintf(s.Out, "%s\n", bytes.TrimSpace(m)); err != nil {
				return err
			}
		}
		return nil
	}
}

func queueVerdict(verb string) func(*pflag.FlagSet) func(*session, []string) error {
	return func(f *pflag.FlagSet) func(*session, []string) error {
		if verb == "nack" {
			f.Duration("delay", 0, "the wait before the next attempt, instead of the group's backoff")
		}
		if verb == "release" {
			f.Duration("delay", 0, "the wait before the next delivery")
		}
		if verb == "extend" {
			f.Duration("lease", 0, "how long from now the lease lasts, instead of the group's lease")
		}
		if verb == "nack" || verb == "reject" {
			f.String("reason", "", "what went wrong, for the dead letter")
		}
		return func(s *session, args []string) error {
			q := call{path: queuePath(args) + "/" + verb, query: queueQuery(f, "delay", "lease", "reason")}
			if q.query.Has("reason") { // a stack trace would not fit the request line
				q.query.Set("reason", broker.CutReason(q.query.Get("reason")))
			}
			return s.postJSON(q, map[string]any{"receipts": args[2:]})
		}
	}
}

func queueCall(method, suffix string) func(*pflag.FlagSet) func(*session, []string) error {
	return func(*pflag.FlagSet) func(*session, []string) error {
		return func(s *session, args []string) error {
			return s.printAnswer(call{method: method, path: queuePath(args) + suffix})
		}
	}
}
