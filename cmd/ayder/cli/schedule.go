package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"ayder/broker"
)

const scheduleColumns = "name cron zone topic next_tick state reason skipped warning"

var scheduleCommands = []command{
	{name: "runner list", count: [2]int{0, 0}, help: "Show all links, pushes and schedules", build: runnerList},
	{name: "schedule list", count: [2]int{0, 0}, help: "List the schedules", build: scheduleList},
	{
		name: "schedule set", args: "SCHEDULE CRON TOPIC [VALUE]", count: [2]int{3, 4}, build: scheduleSet,
		help: "Create or replace a schedule, which produces a message at each tick of a cron expression",
	},
	onSchedule("describe", "Show a schedule, with its last and next tick", func(s *session, path string) error {
		return s.show(path, view{"", scheduleColumns}, view{"", "last_tick partition key headers value"},
			view{"", "skip_if_busy skipped_tick"})
	}),
	onSchedule("run", "Produce a schedule's message now; its ticks stay", func(s *session, path string) error {
		return s.printAnswer(call{method: http.MethodPost, path: path + "/run"})
	}),
	onSchedule("pause", "Skip a schedule's ticks until it is resumed", pauseSchedule(true)),
	onSchedule("resume", "Have a paused schedule go on with its next tick", pauseSchedule(false)),
	onSchedule("delete", "Delete a schedule; its messages stay", func(s *session, path string) error {
		return s.printAnswer(call{method: http.MethodDelete, path: path})
	}),
}

func schedulePath(name string) string { return "/broker/schedules/" + segment(name) }

// onSchedule is a command that takes only a schedule's name.
func onSchedule(verb, help string, do func(s *session, path string) error) command {
	build := func(*pflag.FlagSet) func(*session, []string) error {
		return func(s *session, args []string) error { return do(s, schedulePath(args[0])) }
	}
	return command{name: "schedule " + verb, args: "SCHEDULE", count: [2]int{1, 1}, help: help, build: build}
}

var runnerList = listing{view: view{"runners", "kind name state successes failures reason"}, whole: true}.build

var scheduleList = listing{view: view{"schedules", scheduleColumns}, key: "name"}.build

func scheduleSet(f *pflag.FlagSet) func(*session, []string) error {
	zone := f.String("zone", "UTC", "the time zone of the expression, such as Europe/Berlin")
	key := f.String("key", "", "the key of every message")
	partition := f.Uint32("partition", 0, "append to this partition, instead of the key's or the first")
	headers := f.StringArray("header", nil, "NAME=VALUE, a header of every message; may be repeated")
	group := f.String("skip-if-busy", "", "skip a tick while this `group` has not finished the last message")
	return func(s *session, args []string) error {
		spec := broker.ScheduleSpec{
			Cron: args[1], Zone: *zone, Topic: args[2], Value: strings.Join(args[3:], ""), Headers: map[string]string{},
			SkipIfBusy: *group,
		}
		if !utf8.ValidString(strings.Join(append(*headers, *key, spec.Value), " ")) { // JSON would change them
			return usagef("a schedule's value, key and headers must be UTF-8")
		}
		if f.Changed("key") {
			spec.Key = key
		}
		if f.Changed("partition") {
			spec.Partition = partition
		}
		for _, h := range *headers {
			name, value, ok := strings.Cut(h, "=")
			spec.Headers[name] = value
			if !ok {
				return usagef("--header %q is not NAME=VALUE", h)
			}
		}
		return s.putSchedule(schedulePath(args[0]), spec)
	}
}

func pauseSchedule(paused bool) func(*session, string) error {
	return func(s *session, path string) error {
		var spec broker.ScheduleSpec
		if err := s.client.fetch(s.ctx, getCall(path, nil), &spec); err != nil {
			return err
		}
		spec.Paused = paused
		return s.putSchedule(path, spec)
	}
}

func (s *session) putSchedule(path string, spec broker.ScheduleSpec) error {
	var body bytes.Buffer
	out := json.NewEncoder(&body)
	out.SetEscapeHTML(false) // or a value that the server has accepted could be too large to put again
	if err := out.Encode(spec); err != nil {
		return err
	}
	answer, _, err := s.client.do(s.ctx, call{method: http.MethodPut, path: path, body: body.Bytes(), repeat: true})
	if err != nil {
		return err
	}
	var said struct{ Warning string }
	if json.Unmarshal(answer, &said) == nil && said.Warning != "" {
		s.warn("%s", said.Warning)
	}
	if s.quiet && s.tables {
		return nil
	}
	return s.printJSON(answer)
}
