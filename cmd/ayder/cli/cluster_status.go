package cli

import (
	"cmp"
	"fmt"
	"strings"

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
		if s.json {
			return cmp.Or(s.showStatusJSON(v, problems), faultsError(problems))
		}
		return cmp.Or(s.showStatus(v, problems, allWell), faultsError(problems))
	}
}

// showStatus prints a line for each node, and below what is wrong.
func (s *session) showStatus(v *health.Survey, problems *health.List, allWell string) error {
	var rows []string
	for _, n := range v.Nodes {
		address := "?"
		role := "?"
		vote := "no"
		lag := "?"
		disk := "?"
		clock := "?"
		version := "?"
		if n.At != nil {
			address = n.At.Host
		}
		if n.Voter {
			vote = "yes"
		}
		if entries, known := v.Lag(n); known {
			lag = fmt.Sprint(entries)
		}
		if n.Status != nil {
			role, version = n.Status.Role, cmp.Or(n.Status.Version, "?")
			if n.Status.KnowsDisk() {
				disk = fmt.Sprintf("%.1f GiB", float64(n.Status.DiskFree)/(1<<30))
			}
		}
		if ahead, known := v.ClockSkew(n); known {
			clock = fmt.Sprintf("%.1f s", ahead.Round(health.ClockShown).Seconds())
		}
		rows = append(rows, strings.Join([]string{n.NodeID, address, role, vote, lag, disk, clock, version}, "\t"))
	}
	if err := s.table("NODE\tADDRESS\tROLE\tVOTE\tBEHIND\tDISK FREE\tCLOCK AHEAD\tVERSION", rows); err != nil {
		return err
	}
	_, err := fmt.Fprint(s.Out, describeProblems(problems, allWell))
	return err
}

// nodeLine is a node in the answer as JSON. What is not known is null.
type nodeLine struct {
	NodeID       string  `json:"node_id"`
	Address      *string `json:"address"`
	Role         *string `json:"role"`
	Voter        bool    `json:"voter"`
	Lag          *uint64 `json:"lag"`
	DiskFree     *uint64 `json:"disk_free_bytes"`
	ClockAheadMs *int64  `json:"clock_ahead_ms"`
	Version      *string `json:"version"`
}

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
	}{problems.Wrong() == 0, []nodeLine{}, []fault{}, []fault{}, problems.Omitted()}
	for _, p := range problems.Problems {
		list := &out.Wrong
		if p.Severity == health.Notice {
			list = &out.Notes
		}
		*list = append(*list, fault{p.Node, headline(&p), p.Advice, p.Kind, p.Subject})
	}
	for _, n := range v.Nodes {
		line := nodeLine{NodeID: n.NodeID, Voter: n.Voter}
		if n.At != nil {
			line.Address = &n.At.Host
		}
		if entries, known := v.Lag(n); known {
			line.Lag = &entries
		}
		if n.Status != nil {
			line.Role = &n.Status.Role
			if n.Status.Version != "" {
				line.Version = &n.Status.Version
			}
			if n.Status.KnowsDisk() {
				line.DiskFree = &n.Status.DiskFree
			}
		}
		if ahead, known := v.ClockSkew(n); known {
			ms := ahead.Milliseconds()
			line.ClockAheadMs = &ms
		}
		out.Nodes = append(out.Nodes, line)
	}
	return s.printValue(out)
}
