package cli

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/spf13/pflag"
)

func queueJobs(f *pflag.FlagSet) func(*session, []string) error {
	f.String("state", "", "leased, delayed or dead; without it, leased and delayed")
	limit := f.Uint("limit", 1000, "the most jobs to list")
	f.String("after", "", "continue a truncated list at its field next")
	return func(s *session, args []string) error {
		type page struct {
			OK        bool              `json:"ok"`
			Jobs      []json.RawMessage `json:"jobs"`
			Count     uint              `json:"count"`
			Truncated bool              `json:"truncated"`
			Next      string            `json:"next,omitempty"`
		}
		all, query := page{Jobs: []json.RawMessage{}}, queueQuery(f, "state", "after")
		for more := true; more; more = all.Truncated && all.Count < *limit {
			var p page
			query.Set("limit", fmt.Sprint(*limit-all.Count))
			if err := s.client.fetch(s.ctx, getCall(queuePath(args)+"/jobs", query), &p); err != nil {
				return err
			}
			all = page{true, append(all.Jobs, p.Jobs...), all.Count + p.Count, p.Truncated, p.Next}
			query.Set("after", p.Next)
		}
		body, err := json.Marshal(all)
		if err != nil {
			return err
		}
		return s.showAnswer(body, view{"jobs", "state topic partition offset attempts until_ms reason"})
	}
}

// queueOneJob is a command whose arguments after the group are numbers for these fields.
func queueOneJob(verb, topicHelp string, fields ...string) func(*pflag.FlagSet) func(*session, []string) error {
	return func(f *pflag.FlagSet) func(*session, []string) error {
		topic := f.String("in", "", topicHelp)
		return func(s *session, args []string) (err error) {
			place := map[string]any{}
			if *topic != "" {
				place["topic"] = *topic
			}
			for i, arg := range args[2:] {
				if place[fields[i]], err = strconv.ParseUint(arg, 10, 64); err != nil {
					return usagef("the %s must be a number, not %q", fields[i], arg)
				}
			}
			return s.post(queuePath(args)+"/"+verb, place)
		}
	}
}
