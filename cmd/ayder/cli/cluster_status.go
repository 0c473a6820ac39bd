package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/health"
)

func clusterStatus(f *pflag.FlagSet) func(*session, []string) error {
	timeout := f.Duration("timeout", health.NodeTimeout, "how long to wait for each node")
	nodesOnly := f.Bool("nodes-only", false, "show and count only problems of the nodes, as for a rolling restart")
	return func(s *session, _ []string) error {
		v, err := s.survey(*timeout)
		if err != nil {
			return err
		}
		problems, allWell := v.Problems(), "nothing is wrong"
		if *nodesOnly {
			problems.KeepNodesOnly()
			allWell += " with the nodes"
		}
		v.NoteHidden(problems)
		if s.json {
			return cmp.Or(s.showStatusJSON(v, problems), faultsError(problems))
		}
		return cmp.Or(s.showStatus(v, problems, allWell), faultsError(problems))
	}
}

// showStatus prints a line for each node, and below what is wrong.
func (s *session) showStatus(v *health.Survey, problems *health.List, allWell string) error {
	var rows []string
	orUnknown := func(text *string) string { return printable(*cmp.Or(text, new("?"))) }
	for _, n := range v.Summaries() {
		vote := "no"
		lag := "?"
		disk := "?"
		clock := "?"
		if n.Voter {
			vote = "yes"
		}
		if n.Lag != nil {
			lag = fmt.Sprint(*n.Lag)
		}
		if n.DiskFree != nil {
			disk = fmt.Sprintf("%.1f GiB", float64(*n.DiskFree)/(1<<30))
		}
		if n.ClockAheadMs != nil {
			ahead := time.Duration(*n.ClockAheadMs) * time.Millisecond
			clock = fmt.Sprintf("%.1f s", ahead.Round(health.ClockShown).Seconds())
		}
		rows = append(rows, strings.Join([]string{
			n.NodeID, orUnknown(n.Address), orUnknown(n.Role), vote, lag, disk, clock, orUnknown(n.Version),
		}, "\t"))
	}
	if err := s.table("NODE\tADDRESS\tROLE\tVOTE\tBEHIND\tDISK FREE\tCLOCK AHEAD\tVERSION", rows); err != nil {
		return err
	}
	_, err := fmt.Fprint(s.Out, describeProblems(problems, allWell))
	return err
}

// nodeLine is a node in the answer as JSON.
type nodeLine = health.Summary

// fault is a problem in the answer as JSON.
type fault struct {
	NodeID  string      `json:"node_id,omitempty"` // empty: the cluster as a whole
	Wrong   string      `json:"wrong"`
	Next    string      `json:"next"`
	Kind    health.Kind `json:"kind"`
	Subject string      `json:"subject,omitempty"`
}

func (s *session) showStatusJSON(v *health.Survey, problems *health.List) error {
	out := struct {
		OK      bool       `json:"ok"`
		Nodes   []nodeLine `json:"nodes"`
		Wrong   []fault    `json:"wrong"`
		Notes   []fault    `json:"notes"`
		Omitted int        `json:"omitted"`
	}{problems.Wrong() == 0, v.Summaries(), []fault{}, []fault{}, problems.Omitted()}
	for _, p := range problems.Problems {
		list := &out.Wrong
		if p.Severity == health.Notice {
			list = &out.Notes
		}
		*list = append(*list, fault{p.Node, headline(&p), p.Advice, p.Kind, p.Subject})
	}
	return s.printValue(out)
}
