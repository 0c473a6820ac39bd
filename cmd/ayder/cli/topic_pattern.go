package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/pflag"
)

// deleteByPattern shows what a pattern would delete, or with a confirmation deletes that.
func (s *session) deleteByPattern(pattern string, confirm *string) error {
	q := getCall("/broker/delete-topics", url.Values{"pattern": {pattern}})
	if confirm != nil {
		q.method, q.query = http.MethodPost, nil
		q.body, _ = json.Marshal(map[string]string{"pattern": pattern, "confirm": *confirm}) // Strings cannot fail.
	}
	var answer struct {
		Topics []struct {
			Topic           string
			Messages, Bytes uint64
		}
		Truncated        bool
		Confirm, Warning string
	}
	if done, err := s.ask(q, &answer); done || err != nil {
		return err
	}
	if answer.Warning != "" {
		s.warn("%s", answer.Warning)
		return nil
	}
	var rows []string
	for _, t := range answer.Topics {
		rows = append(rows, fmt.Sprintf("%s\t%d\t%d", t.Topic, t.Messages, t.Bytes))
	}
	if err := s.table("TOPIC\tMESSAGES\tBYTES", rows); err != nil {
		return err
	}
	if answer.Truncated {
		s.warn("more topics match than one preview shows; repeat both steps for the others")
	}
	outcome := "Nothing was deleted. To delete these topics, repeat the command with --confirm " + answer.Confirm
	if confirm != nil {
		outcome = "These topics are deleted."
	}
	_, err := fmt.Fprintln(s.Out, outcome)
	return err
}

func topicPolicies(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, _ []string) error {
		err := s.show("/broker/retention", view{"patterns", "pattern ttl_ms max_bytes"})
		if err == nil {
			s.sayCluster(nil, chooseCluster)
		}
		return err
	}
}
